// SPDX-License-Identifier: MIT OR Apache-2.0

// Package dacapo lets `dacapo sim --test "go test ./..."` record tests that call an http.Handler without a socket.
//
// Copy this file into your module, and wrap the handler where the tests build it:
//
//	handler = dacapo.Record(t, handler)
package dacapo

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path"
	"runtime"
	"sort"
	"sync"
	"sync/atomic"
	"time"
)

// A recording takes no longer body.
const bodyBytesMax = 8 << 20

// It is read at the start, since a test may clear its environment.
var eventsPath = os.Getenv("DACAPO_TEST_EVENTS")

// Test is the part of *testing.T that Record uses.
type Test interface {
	Name() string
	Failed() bool
	Cleanup(func())
}

// Record returns a handler that reports each request and its response to Dacapo. Outside Dacapo it returns handler itself.
//
// Pass nil for t where there is no test, as in TestMain. Cases then have no outcomes.
func Record(t Test, handler http.Handler) http.Handler {
	if eventsPath == "" {
		return handler
	}
	if t != nil {
		beginCase(t)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Context().Value(reportedKey{}) != nil {
			handler.ServeHTTP(w, r)
			return
		}
		serve(workerOf(t), handler, w, r.WithContext(context.WithValue(r.Context(), reportedKey{}, true)))
	})
}

// reportedKey marks the context of a request, so that a second wrapper does not report it again.
type reportedKey struct{}

var lastID atomic.Uint64

func serve(worker string, handler http.Handler, w http.ResponseWriter, r *http.Request) {
	id, headers := lastID.Add(1), pairs(r.Header)
	// Dacapo reaches the service without TLS, as a proxy does.
	if (r.TLS != nil || r.URL.Scheme == "https") && r.Header.Get("X-Forwarded-Proto") == "" {
		headers = append(headers, [2]string{"X-Forwarded-Proto", "https"})
	}
	emit("request", worker, fields{
		"id":      id,
		"time_ms": time.Now().UnixMilli(),
		"method":  r.Method,
		"target":  r.URL.RequestURI(),
		"headers": headers,
	})
	pause()

	sent, response := &requestBody{ReadCloser: r.Body}, &responseWriter{ResponseWriter: w}
	hasBody := r.Body != nil && r.Body != http.NoBody
	if hasBody {
		r.Body = sent
	}
	handler.ServeHTTP(response, r)
	if response.isHijacked {
		// Dacapo counts a request without a response as left out.
		return
	}
	// The handler need not have read the body. One of unknown length may never end.
	if hasBody && r.ContentLength > 0 && r.Header.Get("Expect") == "" {
		_, _ = io.CopyN(io.Discard, sent, r.ContentLength-int64(len(sent.copied)))
	}
	if sent.copied.isTooLarge() || response.copied.isTooLarge() {
		text := fmt.Sprintf("a request was not recorded: a body has more than %d MiB", bodyBytesMax>>20)
		emit("note", worker, fields{"text": text})
		return
	}

	response.keepHead(http.StatusOK)
	emit("response", worker, fields{
		"id":           id,
		"request_body": sent.copied.encoded(),
		"status":       response.status,
		"headers":      response.headers,
		"body":         response.copied.encoded(),
	})
	pause()
}

// bodyCopy stops growing once it is too large.
type bodyCopy []byte

func (c *bodyCopy) add(data []byte) {
	if !c.isTooLarge() {
		*c = append(*c, data...)
	}
}

func (c *bodyCopy) isTooLarge() bool { return len(*c) > bodyBytesMax }

func (c *bodyCopy) encoded() string { return base64.StdEncoding.EncodeToString(*c) }

type requestBody struct {
	io.ReadCloser
	copied bodyCopy
}

func (b *requestBody) Read(data []byte) (int, error) {
	n, err := b.ReadCloser.Read(data)
	b.copied.add(data[:n])
	return n, err
}

// responseWriter passes everything on at once, and keeps a copy.
type responseWriter struct {
	http.ResponseWriter
	status     int
	headers    [][2]string
	copied     bodyCopy
	isHijacked bool
}

// keepHead keeps the first final status, with the headers of that moment.
func (w *responseWriter) keepHead(status int) {
	if w.status == 0 && status >= http.StatusOK {
		w.status, w.headers = status, pairs(w.Header())
	}
}

func (w *responseWriter) WriteHeader(status int) {
	w.ResponseWriter.WriteHeader(status)
	w.keepHead(status)
}

func (w *responseWriter) Write(data []byte) (int, error) {
	n, err := w.ResponseWriter.Write(data)
	w.keepHead(http.StatusOK)
	w.copied.add(data[:n])
	return n, err
}

func (w *responseWriter) Flush() {
	if flusher, ok := w.ResponseWriter.(http.Flusher); ok {
		flusher.Flush()
		w.keepHead(http.StatusOK)
	}
}

func (w *responseWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	hijacker, ok := w.ResponseWriter.(http.Hijacker)
	if !ok {
		return nil, nil, http.ErrNotSupported
	}
	connection, buffers, err := hijacker.Hijack()
	w.isHijacked = err == nil
	return connection, buffers, err
}

// CloseNotify is needed by the streams of gin.
func (w *responseWriter) CloseNotify() <-chan bool {
	if notifier, ok := w.ResponseWriter.(interface{ CloseNotify() <-chan bool }); ok {
		return notifier.CloseNotify()
	}
	return nil
}

// Unwrap is needed by http.ResponseController.
func (w *responseWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

var cases = struct {
	sync.Mutex
	// The workers of the tests that still run.
	running map[Test]string
	// The name of the last case that was found on a stack.
	ofStack string
}{running: map[Test]string{}}

func beginCase(t Test) {
	cases.Lock()
	defer cases.Unlock()
	if _, ok := cases.running[t]; ok {
		return
	}
	worker := fmt.Sprintf("%d.%s", os.Getpid(), t.Name())
	cases.running[t] = worker
	emit("case", worker, fields{"name": t.Name()})
	t.Cleanup(func() {
		cases.Lock()
		defer cases.Unlock()
		delete(cases.running, t)
		emit("outcome", worker, fields{"passed": !t.Failed()})
	})
}

// workerOf returns the worker of t. If a handler has no test, or has outlived it, the caller's stack names the case.
func workerOf(t Test) string {
	cases.Lock()
	defer cases.Unlock()
	if worker, ok := cases.running[t]; ok {
		return worker
	}
	worker := fmt.Sprint(os.Getpid())
	if name := testOnStack(); name != cases.ofStack {
		cases.ofStack = name
		emit("case", worker, fields{"name": name})
	}
	return worker
}

// testOnStack returns the name of the function that the package testing has called in this goroutine, if there is one.
func testOnStack() string {
	var counters [256]uintptr
	frames := runtime.CallersFrames(counters[:runtime.Callers(0, counters[:])])
	called := ""
	for frame, more := frames.Next(); more; frame, more = frames.Next() {
		if frame.Function == "testing.tRunner" {
			return path.Base(called)
		}
		called = frame.Function
	}
	return ""
}

type fields map[string]interface{}

func emit(event, worker string, all fields) {
	all["worker"] = worker
	if err := appendLine(event, all); err != nil {
		fmt.Fprintln(os.Stderr, "dacapo: cannot write to the file that DACAPO_TEST_EVENTS names:", err)
	}
}

// Dacapo must get a long line without another one inside it.
var writing sync.Mutex

func appendLine(event string, all fields) error {
	object, err := json.Marshal(all)
	if err != nil {
		return err
	}
	writing.Lock()
	defer writing.Unlock()
	file, err := os.OpenFile(eventsPath, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	// The name of the event has to come first.
	_, err = fmt.Fprintf(file, "{\"dacapo_test\":%q,%s\n", event, object[1:])
	return err
}

// pause lets Dacapo read the databases before the test goes on.
func pause() { time.Sleep(time.Millisecond) }

func pairs(header http.Header) [][2]string {
	all := [][2]string{}
	for name, values := range header {
		for _, value := range values {
			all = append(all, [2]string{name, value})
		}
	}
	sort.SliceStable(all, func(i, j int) bool { return all[i][0] < all[j][0] })
	return all
}
