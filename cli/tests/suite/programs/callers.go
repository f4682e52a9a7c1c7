// Loses an update in a file, and calls a peer twice at once. A comment `told:` has words of the action that its line causes.
package main

import (
	"fmt"
	"net/http"
	"os"
)

// The compiler inlines it.
func save(marks []byte) {
	os.WriteFile("/marks", marks, 0o600) // told: writes
}

func finish(response *http.Response, err error) bool {
	return err == nil && response.Body.Close() == nil
}

func serve(w http.ResponseWriter, r *http.Request) {
	marks, _ := os.ReadFile("/marks") // told: reads
	if r.Method == "POST" {
		done := make(chan bool)
		go func() {
			done <- finish(http.Get("http://peer/first")) // told: GET /first
		}()
		finish(http.Get("http://peer/second")) // told: GET /second
		<-done
		save(append(marks, 'x'))
	}
	fmt.Fprint(w, len(marks))
}

func main() {
	save([]byte("x"))
	panic(http.ListenAndServe(":80", http.HandlerFunc(serve)))
}
