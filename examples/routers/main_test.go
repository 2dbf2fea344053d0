package main

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"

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
