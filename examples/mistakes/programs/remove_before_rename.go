// It removes the old file before it renames the new one, as programs for Windows once had to.

package main

import (
	"os"
	"strings"
	"sync"
)

var lock sync.Mutex

func list() []byte {
	numbers, _ := os.ReadFile("numbers")
	return numbers
}

func add(number string) error {
	lock.Lock()
	defer lock.Unlock()
	others := strings.ReplaceAll(" "+string(list()), " "+number+" ", " ")
	if err := writeDurably("new", []byte(others+number+" ")); err != nil {
		return err
	}
	if mistake {
		os.Remove("numbers")
	}
	return renameDurably("new", "numbers")
}

func main() { serve(add, list) }
