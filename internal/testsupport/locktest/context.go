package locktest

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/await"
	"github.com/redquorum/locks/redlock"
)

// ContextChecks are the ways in which a holder finds out whether its context is canceled.
var ContextChecks = map[string]func(ctx context.Context) (canceled bool){
	"Err":   func(ctx context.Context) bool { return ctx.Err() != nil },
	"Done":  func(ctx context.Context) bool { return await.IsClosed(ctx.Done()) },
	"Cause": func(ctx context.Context) bool { return context.Cause(ctx) != nil },
	"WithTimeout": func(ctx context.Context) bool {
		ctx, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		return ctx.Err() != nil
	},
}

// WantCanceledAfter advances the clock, and checks that ctx reports a lost lease after exactly d.
func WantCanceledAfter(ctx context.Context, t *testing.T, clock *FakeClock, d time.Duration, isCanceled func(context.Context) bool) {
	t.Helper()
	clock.Advance(d - time.Nanosecond)
	if isCanceled(ctx) {
		t.Fatalf("canceled before the deadline: %v", context.Cause(ctx))
	}
	clock.Advance(time.Nanosecond)
	if !isCanceled(ctx) {
		t.Fatal("not canceled at the deadline")
	}
	WantErr(t, context.Cause(ctx), redlock.ErrLeaseLost)
}

// A HookedContext lets a test act between a caller's check of the context and its next step.
type HookedContext struct {
	context.Context
	hook atomic.Pointer[func()]
}

// AfterNextErr makes the next call of Err run f, once it has read its result.
func (c *HookedContext) AfterNextErr(f func()) { c.hook.Store(&f) }

// Err implements [context.Context].
func (c *HookedContext) Err() error {
	err := c.Context.Err()
	if f := c.hook.Swap(nil); f != nil {
		(*f)()
	}
	return err
}
