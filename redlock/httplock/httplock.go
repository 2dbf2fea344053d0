// Package httplock serves each HTTP request under a lock.
//
//	pay := httplock.Middleware(func(r *http.Request) redlock.Locker {
//		return client.Mutex(httplock.Name("order:", r.PathValue("id")))
//	})
//	mux.Handle("POST /orders/{id}/pay", pay(http.HandlerFunc(payOrder)))
//
// For gin, echo and chi see examples/routers.
package httplock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/redquorum/locks/internal/softwait"
	"github.com/redquorum/locks/redlock"
)

// Option is a setting of Middleware.
type Option func(c *config)

type config struct {
	heldStatus   int
	wait         time.Duration // for a lock that is held; negative: no limit of ours
	logger       *slog.Logger  // nil: slog.Default()
	writeRefusal func(w http.ResponseWriter, r *http.Request, status int, err error)
}

// WithStatus sets the status for a request whose lock somebody else holds, such as 423 Locked. Default: 409 Conflict.
func WithStatus(code int) Option { return func(c *config) { c.heldStatus = code } }

// WithWait sets how long a request waits if somebody else holds the lock. 0 means that it does not wait. Default: 100
// ms. When a client gets its answer, the lock is still taken for a moment. Without the wait, its next request could be
// refused.
func WithWait(d time.Duration) Option { return func(c *config) { c.wait = max(0, d) } }

// WithWaiting lets requests wait for the lock until their context ends, or redlock.WithWait of the lock is reached.
// Default: see WithWait.
func WithWaiting() Option { return func(c *config) { c.wait = -1 } }

// WithLogger sets the logger that is told why a request got 500 or 503. Default, also for nil: slog.Default().
func WithLogger(l *slog.Logger) Option { return func(c *config) { c.logger = l } }

// WithRefusal sets who answers the requests that are not served, for example to send JSON. write gets the status and
// the reason. Do not send the reason to the client. Retry-After is already set if trying again can help. Default, also
// for nil: a line of text.
func WithRefusal(write func(w http.ResponseWriter, r *http.Request, status int, err error)) Option {
	return func(c *config) { c.writeRefusal = write }
}

// Name joins the parts of a lock's name, as in Name("order:", r.PathValue("id")). If a part is empty, the name is empty
// too, and Middleware answers with 500. Without this, all orders would share one lock if the router does not set the
// id.
//
// Request.PathValue works inside of http.ServeMux, and with chi's Router.With, but not with its Use. With gin and echo,
// call Request.SetPathValue first: see examples/routers.
func Name(parts ...string) string {
	if slices.Contains(parts, "") {
		return ""
	}
	return strings.Join(parts, "")
}

// Middleware serves a request while it holds a lock. Your function lock returns that lock, or nil if the request needs
// none. Use Name for the lock's name. The lease extends itself, and the lock is released when the handler returns or
// panics.
//
// If the lock is lost, the handler's context ends with a cause that matches redlock.ErrLeaseLost. Then the handler must
// stop and answer with an error, as somebody else may get the lock. redlock.FromContext returns the lease, and with it
// the fencing token.
//
// A request that does not get the lock is answered with
//
//   - 409 Conflict if somebody else holds the lock, after a short wait: see WithStatus, WithWait and WithWaiting,
//   - 503 Service Unavailable if too few masters answer or their vote stays undecided, if the guard of
//     redlock.WithFence cannot be asked or refuses the token, or if the lock client is closed,
//   - 400 Bad Request if the lock's name is too long or otherwise not acceptable,
//   - 500 Internal Server Error if there is a mistake in your program: the lock's name is empty, its options are not
//     acceptable, it is a nil pointer, or the request holds the same lock already.
//
// 409 and 503 come with Retry-After. 500 and 503 are logged: see WithLogger. WithRefusal changes the text of the
// answer.
func Middleware(lock func(r *http.Request) redlock.Locker, opts ...Option) func(http.Handler) http.Handler {
	c := config{heldStatus: http.StatusConflict, wait: 100 * time.Millisecond}
	for _, o := range opts {
		o(&c)
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			l := lock(r)
			if l == nil {
				next.ServeHTTP(w, r)
				return
			}
			served := false
			err := c.runLocked(r.Context(), l, func(ctx context.Context) error {
				served = true
				next.ServeHTTP(w, r.WithContext(ctx))
				return nil
			})
			if !served { // otherwise the handler has answered
				c.refuse(w, r, err)
			}
		})
	}
}

// runLocked is redlock.Do, but waits only as long as the options say.
func (c *config) runLocked(ctx context.Context, l redlock.Locker, fn func(ctx context.Context) error) error {
	switch {
	case reflect.ValueOf(l).Kind() == reflect.Pointer && reflect.ValueOf(l).IsNil():
		return fmt.Errorf("httplock: %w: the lock is a nil %T; for a request that needs no lock, return nil itself", redlock.ErrInvalid, l)
	case c.wait >= 0:
		l = boundedLocker{l, c.wait}
	}
	return redlock.Do(ctx, l, fn)
}

// boundedLocker is a Locker that waits no longer than limit for somebody else's lock.
type boundedLocker struct {
	redlock.Locker
	maxWait time.Duration
}

func (p boundedLocker) Acquire(ctx context.Context) (*redlock.Lease, error) {
	if p.maxWait > 0 {
		waitCtx, cancel := context.WithTimeoutCause(ctx, p.maxWait, softwait.ErrExpired)
		defer cancel()
		lease, err := p.Locker.Acquire(waitCtx)
		if !errors.Is(err, context.DeadlineExceeded) || isContention(err) {
			return lease, err
		}
	}
	return p.TryAcquire(ctx) // has no such limit, as masters can be far away
}

// refusal is what a request gets if it is not served.
type refusal struct {
	status    int
	text      string
	retryable bool // trying again may help
	log       bool
}

func (c *config) refusalFor(err error) refusal {
	switch {
	case errors.Is(err, redlock.ErrInvalidName) && !isEmptyName(err): // the client has chosen it
		return refusal{http.StatusBadRequest, "The request has a value that is too long or not allowed.", false, false}
	case errors.Is(err, redlock.ErrInvalid), errors.Is(err, redlock.ErrWouldDeadlock):
		return refusal{http.StatusInternalServerError, "The request could not be processed.", false, true}
	case isContention(err) && !errors.Is(err, redlock.ErrClosed):
		return refusal{c.heldStatus, "Another request is being processed. Please try again in a moment.", true, false}
	default:
		return refusal{http.StatusServiceUnavailable, "The service is not available at the moment. Please try again later.", true, true}
	}
}

// isContention reports whether err is evidence that another request has the lock.
func isContention(err error) bool {
	return errors.Is(err, redlock.ErrNotAcquired) && !errors.Is(err, redlock.ErrUndecided)
}

// isEmptyName reports whether the lock's name is empty.
func isEmptyName(err error) bool {
	e, ok := errors.AsType[*redlock.Error](err)
	return ok && e.Name == "" && errors.Is(err, redlock.ErrInvalidName)
}

// refuse answers a request that was not served.
func (c *config) refuse(w http.ResponseWriter, r *http.Request, err error) {
	if isEmptyName(err) {
		err = fmt.Errorf("%w: a part of it is missing in the request; r.PathValue only works behind a router that sets it, see httplock.Name", err)
	}
	resp := c.refusalFor(err)
	if resp.log && r.Context().Err() == nil { // otherwise the client has gone
		cmp.Or(c.logger, slog.Default()).WarnContext(r.Context(), "httplock: a request was not served",
			slog.String("method", r.Method), slog.String("path", r.URL.Path), slog.Int("status", resp.status), slog.Any("error", err))
	}
	if resp.retryable {
		w.Header().Set("Retry-After", "1")
	}
	if c.writeRefusal != nil {
		c.writeRefusal(w, r, resp.status, err)
		return
	}
	http.Error(w, resp.text, resp.status)
}
