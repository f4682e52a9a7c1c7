package dacapo

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// assertRecords runs a subtest as Dacapo would, and compares its events in short.
func assertRecords(t *testing.T, subtest func(*testing.T), expected ...string) {
	eventsPath = filepath.Join(t.TempDir(), "events")
	defer func() { eventsPath = "" }()
	check(t, os.WriteFile(eventsPath, nil, 0o600))
	t.Run("it", subtest)
	text, err := os.ReadFile(eventsPath)
	check(t, err)
	var events []string
	for _, line := range strings.Split(strings.TrimSpace(string(text)), "\n") {
		events = append(events, strings.Replace(inShort(t, line), t.Name(), "Test", 1))
	}
	if !reflect.DeepEqual(events, expected) {
		t.Fatalf("got %q, expected %q", events, expected)
	}
}

func inShort(t *testing.T, line string) string {
	var event struct {
		Name, Method, Target, Text string
		Status                     int
		Passed                     bool
		Headers                    [][2]string
		Sent                       []byte `json:"request_body"`
		Body                       []byte
	}
	check(t, json.Unmarshal([]byte(line), &event))
	switch kind, _, _ := strings.Cut(strings.TrimPrefix(line, `{"dacapo_test":"`), `"`); kind {
	case "case":
		return event.Name
	case "request":
		return event.Method + " " + event.Target
	case "response":
		return fmt.Sprintf("(%s) %d %v (%s)", event.Sent, event.Status, event.Headers, event.Body)
	case "outcome":
		return fmt.Sprint("passed: ", event.Passed)
	}
	return event.Text
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func post(handler http.Handler, body io.Reader) *httptest.ResponseRecorder {
	response := httptest.NewRecorder()
	handler.ServeHTTP(response, httptest.NewRequest("POST", "/jars?by=a%20b", body))
	return response
}

const posted = "POST /jars?by=a%20b"

var echo http.HandlerFunc = func(w http.ResponseWriter, r *http.Request) {
	w.Header()["Set-Cookie"] = []string{"b=1", "a=2"}
	w.WriteHeader(http.StatusCreated)
	_, _ = io.Copy(w, r.Body)
	w.(http.Flusher).Flush()
}

var idle http.HandlerFunc = func(http.ResponseWriter, *http.Request) {}

type failedTest struct{ *testing.T }

func (failedTest) Failed() bool { return true }

func TestOutsideDacapoTheHandlerIsUnchanged(t *testing.T) {
	if mux := http.NewServeMux(); Record(t, mux) != mux {
		t.Fatal("it is wrapped")
	}
}

func TestARequestIsReportedOnce(t *testing.T) {
	assertRecords(t, func(t *testing.T) {
		response := post(Record(t, Record(t, echo)), strings.NewReader("add"))
		if response.Body.String() != "add" || !response.Flushed {
			t.Fatal(response)
		}
	}, "Test/it", posted, "(add) 201 [[Set-Cookie b=1] [Set-Cookie a=2]] (add)", "passed: true")
}

func TestAnUnreadBodyIsReportedUnlessItMayNeverEnd(t *testing.T) {
	assertRecords(t, func(t *testing.T) {
		endless, _ := io.Pipe()
		post(Record(t, idle), strings.NewReader("add"))
		post(Record(t, idle), endless)
	}, "Test/it", posted, "(add) 200 [] ()", posted, "() 200 [] ()", "passed: true")
}

func TestAFailedCaseIsReported(t *testing.T) {
	assertRecords(t, func(t *testing.T) { Record(failedTest{t}, idle) }, "Test/it", "passed: false")
}

func TestTheStackNamesACaseWithoutATest(t *testing.T) {
	assertRecords(t, func(*testing.T) { post(Record(nil, idle), nil) }, "dacapo.Test.func1", posted, "() 200 [] ()")
}

func TestTooLargeABodyIsLeftOutWithANote(t *testing.T) {
	assertRecords(t, func(t *testing.T) {
		post(Record(t, idle), strings.NewReader(strings.Repeat("a", bodyBytesMax+1)))
	}, "Test/it", posted, "a request was not recorded: a body has more than 8 MiB", "passed: true")
}

func TestAHijackedConnectionWorksAndHasNoResponse(t *testing.T) {
	assertRecords(t, func(t *testing.T) {
		server := httptest.NewServer(Record(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			connection, _, _ := w.(http.Hijacker).Hijack()
			defer connection.Close()
			fmt.Fprint(connection, "HTTP/1.1 204 No Content\r\n\r\n")
		})))
		defer server.Close()
		if response, err := http.Get(server.URL); err != nil || response.StatusCode != http.StatusNoContent {
			t.Fatal(response, err)
		}
	}, "Test/it", "GET /", "passed: true")
}
