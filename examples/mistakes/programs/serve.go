// What the programs in Go have in common: `PUT /numbers` adds the number in its body, and `GET /numbers` lists all.

package main

import (
	"io"
	"log"
	"net/http"
	"os"
)

var _, mistake = os.LookupEnv("MISTAKE")

func syncPath(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return file.Sync()
}

func writeDurably(path string, content []byte) error {
	if err := os.WriteFile(path, content, 0o644); err != nil {
		return err
	}
	return syncPath(path)
}

func renameDurably(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return syncPath(".")
}

func serve(add func(number string) error, list func() []byte) {
	log.Fatal(http.ListenAndServe(":80", http.HandlerFunc(func(out http.ResponseWriter, request *http.Request) {
		number, err := io.ReadAll(request.Body)
		if err == nil && request.Method == http.MethodGet {
			_, err = out.Write(list())
		} else if err == nil {
			err = add(string(number))
		}
		if err != nil {
			http.Error(out, err.Error(), http.StatusServiceUnavailable)
		}
	})))
}
