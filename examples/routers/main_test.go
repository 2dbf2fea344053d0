package main

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	chimiddleware "github.com/go-chi/chi/v5/middleware"
	"github.com/labstack/echo/v4"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/webtest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/redlock/httplock"
	"github.com/redquorum/locks/testing/fakelock"
)

// gin's handlers bypass the middleware's writer, and echo responds to an error after the middleware has returned.
func TestRouters_RespondOnceAfterLostLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := fakelock.New(t)
		locked := httplock.Middleware(func(*http.Request) redlock.Locker { return fake.Client().Mutex("order") })
		lose := func(r *http.Request) error {
			fake.Lose("order")
			<-r.Context().Done()
			return r.Context().Err()
		}
		g, e := gin.New(), echo.New()
		g.Use(forGin(locked), func(c *gin.Context) { _ = lose(c.Request) })
		g.POST("/silent", func(*gin.Context) {})
		g.POST("/body", func(c *gin.Context) { c.String(http.StatusOK, "paid") })
		g.POST("/status", func(c *gin.Context) { c.Status(http.StatusAccepted) })
		e.POST("/error", func(c echo.Context) error { return lose(c.Request()) }, echo.WrapMiddleware(locked))

		const unavailable = "The service is not available at the moment. Please try again later.\n"
		for path, want := range map[string]struct {
			router http.Handler
			status int
			body   string
		}{
			"/silent": {g, 503, unavailable},
			"/body":   {g, 200, "paid"},
			"/status": {g, 202, ""},
			"/error":  {e, 503, unavailable},
		} {
			w := httptest.NewRecorder()
			want.router.ServeHTTP(w, httptest.NewRequest(http.MethodPost, path, http.NoBody))
			if w.Code != want.status || w.Body.String() != want.body {
				t.Errorf("%s: %d %q, want %d %q", path, w.Code, w.Body, want.status, want.body)
			}
		}
	})
}

func TestForGin_OnlyRequestContextCarriesLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := fakelock.New(t)
		order := fake.Client().Mutex("order", redlock.WithWait(time.Minute))
		locked := httplock.Middleware(func(*http.Request) redlock.Locker { return order })
		router := gin.New()
		router.POST("/", forGin(locked), func(c *gin.Context) {
			ctx := c.Request.Context()
			if lease, ok := redlock.FromContext(ctx); !ok || lease.Name() != "order" {
				t.Error("the request's context does not carry the lease")
			}
			locktest.WantErr(t, redlock.Do(ctx, order, locktest.Noop), redlock.ErrWouldDeadlock)

			// If gin changes this default, the advice in the manual and on forGin is out of date.
			if _, ok := redlock.FromContext(c); ok {
				t.Error("c carries the lease")
			}
			if c.Done() != nil {
				t.Error("c can be canceled")
			}
			c.Status(http.StatusAccepted)
		})
		w := httptest.NewRecorder()
		router.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/", http.NoBody))
		if w.Code != http.StatusAccepted {
			t.Errorf("status %d, want the handler's 202", w.Code)
		}
	})
}

// The writers of gin and chi count the body themselves, and gin's recovery would end it cleanly after a panic.
func TestRouters_AbortCanceledDownload(t *testing.T) {
	const row = "17,paid\n"
	for name, route := range map[string]func(locked middleware, h http.Handler) http.Handler{
		"gin": func(locked middleware, h http.Handler) http.Handler {
			router := gin.New()
			router.Any("/", gin.Recovery(), forGin(locked), gin.WrapH(h))
			return router
		},
		"echo": func(locked middleware, h http.Handler) http.Handler {
			router := echo.New()
			router.Any("/", echo.WrapHandler(h), echo.WrapMiddleware(locked))
			return router
		},
		"chi": func(locked middleware, h http.Handler) http.Handler {
			logger := &chimiddleware.DefaultLogFormatter{Logger: slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo)}
			router := chi.NewRouter()
			router.With(chimiddleware.RequestLogger(logger), chimiddleware.Recoverer, locked).Handle("/", h)
			return router
		},
	} {
		for _, tt := range []struct {
			method       string
			status       int
			length, body string
			aborts       bool
		}{
			{http.MethodGet, 200, "", row, true},
			{http.MethodGet, 200, "8", row, false},
			{http.MethodGet, 200, "", "", true},
			{http.MethodGet, 200, "0", "", false},
			{http.MethodGet, 202, "", "", false},
			{http.MethodGet, 204, "", "", false},
			{http.MethodGet, 206, "", row, true},
			{http.MethodGet, 500, "", row, false},
			{http.MethodPost, 200, "", row, false},
		} {
			for _, major := range []int{1, 2} {
				fake := fakelock.New(t, fakelock.WithClientOptions(redlock.WithTTL(time.Hour), redlock.WithNodeTimeout(time.Minute)))
				locked := httplock.Middleware(func(*http.Request) redlock.Locker { return fake.Client().Mutex("export") },
					httplock.WithWaiting(), httplock.WithLogger(slog.New(slog.DiscardHandler)))
				status, body, err := webtest.Fetch(t, major, tt.method, route(locked, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					w.Header().Set("Content-Type", "text/csv") // without a field, the reset of HTTP/2 can overtake the header
					if tt.length != "" {
						w.Header().Set("Content-Length", tt.length)
					}
					w.WriteHeader(tt.status)
					_, _ = io.WriteString(w, tt.body)
					fake.Lose("export")
					<-r.Context().Done()
				})))
				if status != tt.status || (err != nil) != tt.aborts || err == nil && body != tt.body {
					t.Errorf("%s, HTTP/%d, %+v: got %d %q, error %v", name, major, tt, status, body, err)
				}
			}
		}
	}
}
