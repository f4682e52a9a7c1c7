// Its goroutines write through one temporary file, so one may rename what another has written.

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
)

var writes atomic.Int64

func add(number string) error {
	temporary := "new"
	if !mistake {
		temporary = fmt.Sprint("new-", writes.Add(1))
	}
	if err := writeDurably(temporary, []byte(number+" ")); err != nil {
		return err
	}
	return renameDurably(temporary, number+".number")
}

func list() (numbers []byte) {
	names, _ := filepath.Glob("*.number")
	for _, name := range names {
		number, _ := os.ReadFile(name)
		numbers = append(numbers, number...)
	}
	return numbers
}

func main() { serve(add, list) }
