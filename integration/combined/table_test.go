// Package combined_test combines every kind of lock with every way to hold it and every way in which its lease can end.
// This file has the dimensions of that table, and rules_test.go has what holds in every cell.
package combined_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/redlock/cronlock"
	"github.com/redquorum/locks/redlock/httplock"
)

type forceReleaser interface {
	ForceRelease(ctx context.Context, holder string) error
}

// A kind is a lock and a successor that conflicts with it. Shared locks have no successor, as they cannot be fenced.
type kind struct {
	lock, successor redlock.Locker
	operator        forceReleaser
}

func kinds(c *redlock.Client) map[string]kind {
	ab, bc, fair, rw := []string{"a", "b"}, []string{"b", "c"}, redlock.WithFair(true), c.RWMutex("b")
	return map[string]kind{
		"mutex":      {c.Mutex("b"), c.Group(bc), c.Mutex("b")},
		"fair mutex": {c.Mutex("b", fair), c.Mutex("b", fair), c.Mutex("b")},
		"group":      {c.Group(ab), c.Group(bc), c.Group(ab)},
		"fair group": {c.Group(ab, fair), c.Mutex("b", fair), c.Group(ab)},
		"writer":     {rw.Writer(), rw.Writer(), rw},
		"reader":     {rw.Reader(), nil, rw},
		"one permit": {c.Semaphore("b", 1), nil, c.Semaphore("b", 1)},
		"semaphore":  {c.Semaphore("b", 3), nil, c.Semaphore("b", 3)},
	}
}

// An ending is what happens while the lease is held.
type ending struct {
	isLoss bool
	cause  func(c *cell)
}

const maxHold = 15 * time.Second // above the TTL

var errWork = errors.New("the work has failed")

var endings = map[string]ending{
	"release":        {false, func(*cell) {}},
	"early release":  {false, func(c *cell) { c.must(c.lease.Release(c.ctx)) }},
	"error":          {false, func(c *cell) { c.result = errWork }},
	"panic":          {false, func(*cell) { panic(errWork) }},
	"cancellation":   {false, func(c *cell) { c.cancel(); c.verify() }},
	"expiry":         {true, func(c *cell) { c.lease.StopAutoExtend(); c.awaitEnd() }},
	"maximum hold":   {true, func(c *cell) { c.must(c.lease.Extend(c.ctx, 2*maxHold)); c.awaitEnd() }},
	"forced release": {true, func(c *cell) { c.forceRelease(); c.awaitEnd() }},
	"unnoticed loss": {true, func(c *cell) { c.forceRelease() }},
	"outage":         {true, func(c *cell) { c.stopMajority(); c.awaitEnd(); c.startMajority() }},
	"failed release": {false, func(c *cell) { c.stopMajority() }},
	"Close":          {false, func(c *cell) { c.closeWith(c.Client().Close) }},
	"Shutdown":       {false, func(c *cell) { c.closeWith(func() error { return c.Client().Shutdown(c.t.Context()) }) }},
}

type work = func(ctx context.Context) error

// A runner is a way to hold a lock. Its flags are its documented exceptions to the rules.
type runner struct {
	// run calls fn under l, and returns the error that its user would get.
	run func(ctx context.Context, l redlock.Locker, fn work) error

	retriesAfterLoss bool
	ignoresRelease   bool // so it does not report a loss that only the release finds
	returnsRelease   bool // its error, even if the lease was valid
	passesNoContext  bool
}

var runners = map[string]runner{
	"Do":       {run: redlock.Do},
	"Lead":     {run: redlock.Lead, retriesAfterLoss: true},
	"TryDo":    {run: runTryDo},
	"Acquire":  {run: runAcquire, returnsRelease: true},
	"httplock": {run: runHandler, ignoresRelease: true},
	"cronlock": {run: runCronJob, passesNoContext: true},
}

func runTryDo(ctx context.Context, l redlock.Locker, fn work) error {
	_, err := redlock.TryDo(ctx, l, fn)
	return err
}

func runAcquire(ctx context.Context, l redlock.Locker, fn work) (err error) {
	lease, err := l.Acquire(ctx)
	if err == nil {
		defer func() { err = lease.Release(ctx) }()
		_ = fn(lease.Context())
	}
	return err
}

func runHandler(ctx context.Context, l redlock.Locker, fn work) (err error) {
	locked := httplock.Middleware(func(*http.Request) redlock.Locker { return l },
		httplock.WithLogger(slog.New(slog.DiscardHandler)),
		httplock.WithRefusal(func(_ http.ResponseWriter, _ *http.Request, _ int, cause error) { err = cause }))
	handler := locked(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _ = fn(r.Context()) }))
	handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, "/", http.NoBody))
	return err
}

func runCronJob(ctx context.Context, l redlock.Locker, fn work) (err error) {
	cronlock.SkipIfHeld[interface{ Run() }](l, func(cause error) { err = cause })(job(func() { _ = fn(ctx) })).Run()
	return err
}

type job func()

func (j job) Run() { j() }
