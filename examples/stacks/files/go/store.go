// Store keeps numbers in the working directory, a file for each key.
package main

import (
	"errors"
	"io"
	"io/fs"
	"log"
	"net/http"
	"os"
	"path"
)

func main() {
	http.HandleFunc("/numbers/", number)
	log.Fatal(http.ListenAndServe("0.0.0.0:8000", nil))
}

func number(response http.ResponseWriter, request *http.Request) {
	key := path.Base(request.URL.Path)
	var value []byte
	var err error
	if request.Method == http.MethodPut {
		err = write(key, request.Body)
	} else {
		value, err = os.ReadFile(key)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		http.NotFound(response, request)
	case err != nil:
		http.Error(response, err.Error(), http.StatusInternalServerError)
	default:
		response.Write(value)
	}
}

// write returns when both the content and the name of the file are on the disk.
func write(key string, value io.Reader) error {
	file, err := os.CreateTemp(".", "new-")
	if err != nil {
		return err
	}
	defer file.Close()
	if _, err := io.Copy(file, value); err != nil {
		return err
	}
	if err := file.Sync(); err != nil {
		return err
	}
	if err := os.Rename(file.Name(), key); err != nil {
		return err
	}
	folder, err := os.Open(".")
	if err != nil {
		return err
	}
	defer folder.Close()
	return folder.Sync()
}
