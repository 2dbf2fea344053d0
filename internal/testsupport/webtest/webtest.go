// Package webtest sends requests to HTTP handlers on real servers.
package webtest

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
)

// Fetch sends a request for / to h, over TLS and the given major version of HTTP, 1 or 2. It returns the status, which is 0
// if no header has arrived, the body, and why the client could not read it to the end. It waits for h to return, and fails the
// test if h panics.
func Fetch(tb testing.TB, major int, method string, h http.Handler) (status int, body string, err error) {
	tb.Helper()
	done := make(chan struct{})
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer close(done)
		defer func() {
			if v := recover(); v != nil || r.ProtoMajor != major {
				tb.Errorf("served over %s, with the panic %v", r.Proto, v)
			}
		}()
		h.ServeHTTP(w, r)
	}))
	server.EnableHTTP2, server.Config.ErrorLog = major == 2, slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.StartTLS()
	defer server.Close()
	req, err := http.NewRequestWithContext(tb.Context(), method, server.URL, http.NoBody)
	if err != nil {
		tb.Fatal(err)
	}
	defer func() { <-done }()
	resp, err := server.Client().Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}
