package httpguard_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/fencing/httpguard"
	"github.com/redquorum/locks/internal/testsupport/fencingtest"
)

// serve sends a request with the given header values through the middleware to a handler that responds with 204.
func serve(guard fencing.Guard, values ...string) *httptest.ResponseRecorder {
	handler := httpguard.Middleware(guard, func(r *http.Request) string { return r.URL.Path })(
		http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }))
	r := httptest.NewRequest(http.MethodPut, "/report", http.NoBody)
	r.Header[httpguard.Header] = values
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, r)
	return w
}

func TestMiddleware_RejectsStaleToken(t *testing.T) {
	guard := fencing.NewMemoryGuard()
	for _, step := range []struct {
		token string
		want  int
	}{
		{"33", http.StatusNoContent},
		{"33", http.StatusNoContent},
		{"34", http.StatusNoContent},
		{"33", http.StatusPreconditionFailed},
		{"9223372036854775807", http.StatusNoContent},
	} {
		if got := serve(guard, step.token).Code; got != step.want {
			t.Errorf("%s: status %d, want %d", step.token, got, step.want)
		}
	}
	if err := guard.Check(t.Context(), "/report", 34); !errors.Is(err, fencing.ErrStale) {
		t.Errorf("the guard was asked for another name: %v", err)
	}
}

func TestMiddleware_RejectsMalformedToken(t *testing.T) {
	guard := fencingtest.GuardFunc(func(context.Context, string, fencing.Token) error {
		return errors.New("asked")
	})
	for _, values := range [][]string{
		nil, {""}, {"0"}, {"-1"}, {"+1"}, {" 1"}, {"1.5"}, {"0x1"}, {"1_000"}, {"33, 34"}, {"33", "34"}, {"33", "33"},
		{"9223372036854775808"}, {strings.Repeat("9", 10_000)},
	} {
		w := serve(guard, values...)
		if w.Code != http.StatusBadRequest {
			t.Errorf("%.20q: status %d, want 400", values, w.Code)
		}
		if body := w.Body.String(); !strings.Contains(body, httpguard.Header) || len(body) > 200 {
			t.Errorf("%.20q: answered with %q", values, body)
		}
	}
}

func TestMiddleware_HidesGuardFailure(t *testing.T) {
	w := serve(fencingtest.GuardFunc(func(context.Context, string, fencing.Token) error {
		return errors.New("dial db.internal: refused")
	}), "33")
	if w.Code != http.StatusServiceUnavailable {
		t.Errorf("status %d, want 503", w.Code)
	}
	if body := w.Body.String(); strings.Contains(body, "db.internal") {
		t.Errorf("response discloses the cause: %q", body)
	}
}

// An empty name may stand for the only resource. But outside the ServeMux, PathValue is empty for every resource.
func TestMiddleware_WarnsOfEmptyName(t *testing.T) {
	var log strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	fenced := httpguard.Middleware(fencing.NewMemoryGuard(), func(r *http.Request) string { return r.PathValue("name") })
	serve := func(token fencing.Token) *httptest.ResponseRecorder {
		r, w := httptest.NewRequest(http.MethodPut, "/report", http.NoBody), httptest.NewRecorder()
		httpguard.SetToken(r, token)
		fenced(http.NotFoundHandler()).ServeHTTP(w, r)
		return w
	}
	if w := serve(34); w.Code != http.StatusNotFound {
		t.Errorf("status %d, want that of the handler", w.Code)
	}
	if w := serve(33); w.Code != http.StatusInternalServerError || !strings.Contains(w.Body.String(), "empty") {
		t.Errorf("status %d, %q; want 500 and the cause", w.Code, w.Body)
	}
	if strings.Count(log.String(), "is empty") != 1 {
		t.Errorf("logged %q, want one warning", log.String())
	}
}

func TestToken_RoundTrip(t *testing.T) {
	r := httptest.NewRequest(http.MethodPut, "/", http.NoBody)
	for _, want := range []fencing.Token{33, 34} {
		httpguard.SetToken(r, want)
		if got, err := httpguard.Token(r); got != want || err != nil {
			t.Errorf("Token = %d, %v; want %d", got, err, want)
		}
	}
}
