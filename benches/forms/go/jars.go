// The application in Go, with the pool of database/sql and without transactions.
package main

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"net/url"
	"os"
	"strings"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/lib/pq"
)

type values map[string]any

var db *sql.DB

var form struct {
	Statements map[string]struct {
		Text       string
		Parameters []string
	}
}

func statement(name string, given values) (text string, parameters []any) {
	for _, parameter := range form.Statements[name].Parameters {
		parameters = append(parameters, given[parameter])
	}
	return form.Statements[name].Text, parameters
}

func change(name string, given values) (any, error) {
	text, parameters := statement(name, given)
	_, err := db.Exec(text, parameters...)
	return values{"ok": true}, err
}

func readJar(name string, given values) (values, error) {
	var label string
	var coins int
	text, parameters := statement(name, given)
	err := db.QueryRow(text, parameters...).Scan(&label, &coins)
	return values{"name": label, "coins": coins}, err
}

func rename(given values) (any, error) {
	jar, err := readJar("load", given)
	if err != nil {
		return nil, err
	}
	given["coins"] = jar["coins"]
	return change("save", given)
}

func notes(values) (any, error) {
	rows, err := db.Query(form.Statements["notes"].Text)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	texts := []string{}
	for rows.Next() {
		var text string
		if err := rows.Scan(&text); err != nil {
			return nil, err
		}
		texts = append(texts, text)
	}
	return texts, rows.Err()
}

var routes = map[string]func(values) (any, error){
	"POST /jars/{id}/name":     rename,
	"POST /jars/{id}/deposits": func(given values) (any, error) { return change("deposit", given) },
	"GET /jars/{id}":           func(given values) (any, error) { return readJar("show", given) },
	"POST /notes":              func(given values) (any, error) { return change("note", given) },
	"GET /notes":               notes,
}

func serve(response http.ResponseWriter, request *http.Request) {
	given := values{}
	if request.Method == http.MethodPost && json.NewDecoder(request.Body).Decode(&given) != nil {
		http.Error(response, "the body is not JSON", http.StatusBadRequest)
		return
	}
	segments := strings.Split(request.URL.Path, "/")
	if len(segments) > 2 {
		given["id"], segments[2] = segments[2], "{id}"
	}
	action, known := routes[request.Method+" "+strings.Join(segments, "/")]
	if !known {
		http.NotFound(response, request)
		return
	}
	result, err := action(given)
	if err != nil {
		http.Error(response, err.Error(), http.StatusInternalServerError)
		return
	}
	response.Header().Set("Content-Type", "application/json")
	json.NewEncoder(response).Encode(result)
}

func open(address string) (*sql.DB, error) {
	parts, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	if parts.Scheme == "mysql" {
		return sql.Open("mysql", fmt.Sprintf("%s@tcp(%s)%s", parts.User, parts.Host, parts.RequestURI()))
	}
	return sql.Open("postgres", address)
}

func main() {
	err := json.Unmarshal([]byte(os.Getenv("FORM")), &form)
	if err != nil {
		log.Fatal(err)
	}
	if db, err = open(os.Getenv("DATABASE_URL")); err != nil {
		log.Fatal(err)
	}
	db.SetMaxOpenConns(4)
	log.Fatal(http.ListenAndServe(":8000", http.HandlerFunc(serve)))
}
