package redlock_test

import (
	"context"
	"fmt"
	"maps"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/await"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

type workFunc = func(ctx context.Context) error

// contextSources are the ways in which work gets a context that ends with a lease of l. Each calls work once.
var contextSources = map[string]func(ctx context.Context, c *redlock.Client, l redlock.Locker, work workFunc){
	"Do": func(ctx context.Context, _ *redlock.Client, l redlock.Locker, work workFunc) {
		_ = redlock.Do(ctx, l, work)
	},
	"Lead": func(ctx context.Context, _ *redlock.Client, l redlock.Locker, work workFunc) {
		ctx, resign := context.WithCancel(ctx)
		_ = redlock.Lead(ctx, l, func(ctx context.Context) error {
			defer resign()
			return work(ctx)
		})
	},
	"Lease.Context": func(ctx context.Context, _ *redlock.Client, l redlock.Locker, work workFunc) {
		if lease, err := l.Acquire(ctx); err == nil {
			_ = work(lease.Context())
		}
	},
	"outer lease": func(ctx context.Context, c *redlock.Client, l redlock.Locker, work workFunc) {
		_ = redlock.Do(ctx, l, func(ctx context.Context) error { return redlock.Do(ctx, c.Mutex("inner", longTTL), work) })
	},
}

// runEachSource calls f with each kind of lease context, in a subtest. Advancing the clock fires no timer.
func runEachSource(t *testing.T, newLock locktest.Factory, f func(ctx context.Context, t *testing.T, clock *locktest.FakeClock)) {
	t.Helper()
	for name, source := range contextSources {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				clock, ran := new(locktest.FakeClock), false
				c := cl.ClientWithClock(clock).Client
				source(context.WithValue(t.Context(), ctxKey{}, "secret"), c, newLock(c), func(ctx context.Context) error {
					ran = true
					f(ctx, t, clock)
					return nil
				})
				if !ran {
					t.Error("the lock was not acquired")
				}
			})
		})
	}
}

func TestContext_ReportsExpiryBeforeTimer(t *testing.T) {
	for kind, newLock := range locktest.AllKinds() {
		for check, isCanceled := range locktest.ContextChecks {
			t.Run(kind+"/"+check, func(t *testing.T) {
				runEachSource(t, newLock, func(ctx context.Context, t *testing.T, clock *locktest.FakeClock) {
					locktest.WantCanceledAfter(ctx, t, clock, locktest.Validity(ttl), isCanceled)
				})
			})
		}
	}
}

func TestContext_ReportsMaxHoldBeforeTimer(t *testing.T) {
	const maxHold = ttl / 2
	newLock := func(c *redlock.Client, _ ...redlock.Option) redlock.Locker {
		return c.Mutex("a", redlock.WithMaxHold(maxHold))
	}
	for check, isCanceled := range locktest.ContextChecks {
		t.Run(check, func(t *testing.T) {
			runEachSource(t, newLock, func(ctx context.Context, t *testing.T, clock *locktest.FakeClock) {
				locktest.WantCanceledAfter(ctx, t, clock, maxHold, isCanceled)
			})
		})
	}
}

// Only the client's clock advances, so the lock is free only if it has been released.
func TestContext_EndsLeaseAsTimerDoes(t *testing.T) {
	checks := maps.Clone(locktest.ContextChecks)
	checks["only the timer"] = func(context.Context) bool { return false }
	for kind, newLock := range locktest.AllKinds() {
		for name, check := range checks {
			t.Run(kind+"/"+name, func(t *testing.T) {
				locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
					clock, rec, log := new(locktest.FakeClock), new(locktest.Recorder), new(locktest.Log)
					l := locktest.Acquire(t, newLock(cl.ClientWithClock(clock, redlock.WithObserver(rec.Observe), log.Option()).Client))
					clock.Advance(ttl)
					check(l.Context())
					check(l.Context())
					time.Sleep(time.Second)

					if events := rec.Since(1); len(events) != 1 || len(locktest.FilterEvents[redlock.LossEvent](events)) != 1 {
						t.Errorf("events after the acquire: %v, want one LossEvent", events)
					}
					if lines := log.Since(0); len(lines) != 1 || !strings.Contains(lines[0], "while this process was paused for 10") {
						t.Errorf("logged %q, want one line about the pause", lines)
					}
					rival := cl.Client()
					for _, newRival := range locktest.ExclusiveKinds {
						locktest.WantTry(t, newRival(rival.Client), nil)
					}
				})
			})
		}
	}
}

// Lease.Context does not inherit cancellation, so the expiry of an outer lease leaves it alone.
func TestContext_SparesValidLeases(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		clock := new(locktest.FakeClock)
		c := cl.ClientWithClock(clock)
		outer := locktest.Acquire(t, c.Mutex("outer", longTTL))
		middle, err := c.Mutex("middle").Acquire(outer.Context())
		locktest.WantErr(t, err, nil)
		inner, err := c.Mutex("inner", longTTL).Acquire(middle.Context())
		locktest.WantErr(t, err, nil)
		clock.Advance(ttl)
		locktest.WantErr(t, context.Cause(inner.Context()), nil)
		locktest.WantErr(t, context.Cause(middle.Context()), redlock.ErrLeaseLost)
		locktest.WantErr(t, context.Cause(outer.Context()), nil)
	})
}

// Both leases have expired. The first check ends the inner one, and the second finds that it has ended.
func TestContext_CheckStopsAtFirstEndedLease(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		clock := new(locktest.FakeClock)
		c := cl.ClientWithClock(clock)
		outer := locktest.Acquire(t, c.Mutex("outer")).Context()
		inner, err := c.Mutex("inner").Acquire(outer)
		locktest.WantErr(t, err, nil)
		synctest.Wait()
		outerDone := outer.Done()
		clock.Advance(ttl)
		for range 2 {
			locktest.WantErr(t, inner.Context().Err(), context.Canceled)
			if await.IsClosed(outerDone) {
				t.Fatal("checking the inner context has ended the outer lease")
			}
		}
		locktest.WantErr(t, context.Cause(outer), redlock.ErrLeaseLost)
	})
}

func TestContext_PrintsNoValues(t *testing.T) {
	runEachSource(t, locktest.ExclusiveKinds["mutex"], func(ctx context.Context, t *testing.T, _ *locktest.FakeClock) {
		for _, verb := range []string{"%v", "%+v", "%s"} {
			if got, want := fmt.Sprintf(verb, ctx), "*redlock.leaseScope.WithCancel"; got != want {
				t.Fatalf("%s prints %s, want %s", verb, got, want)
			}
		}
	})
}

func TestContext_DerivingStartsNoGoroutine(t *testing.T) {
	runEachSource(t, locktest.ExclusiveKinds["mutex"], func(ctx context.Context, t *testing.T, _ *locktest.FakeClock) {
		const derived = 1000
		before := runtime.NumGoroutine()
		for range derived {
			_, cancel := context.WithCancel(ctx)
			t.Cleanup(cancel)
		}
		if started := runtime.NumGoroutine() - before; started > derived/2 { // the count includes unrelated goroutines
			t.Errorf("%d contexts have started %d goroutines", derived, started)
		}
	})
}
