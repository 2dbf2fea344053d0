package redlock_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/await"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/randtest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// countingContext counts the calls that package context makes on a parent.
type countingContext struct {
	context.Context
	calls atomic.Int32
}

func (c *countingContext) Done() <-chan struct{} {
	c.calls.Add(1)
	return c.Context.Done()
}

func (c *countingContext) Value(key any) any {
	c.calls.Add(1)
	return c.Context.Value(key)
}

// A lease ends under its mutex. A call of the caller's context could deadlock then: Value may acquire a mutex that the
// holder has, and Done may check another lease that is ending too.
func TestContext_EndsWithoutCallingCallersContext(t *testing.T) {
	for name, source := range contextSources {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			clock, caller := new(locktest.FakeClock), &countingContext{Context: t.Context()}
			c := cl.ClientWithClock(clock).Client
			source(caller, c, c.Mutex("a"), func(ctx context.Context) error {
				clock.Advance(ttl)
				caller.calls.Store(0)
				locktest.WantErr(t, context.Cause(ctx), redlock.ErrLeaseLost)
				if n := caller.calls.Load(); n > 0 {
					t.Errorf("%s: ending the lease made %d calls of the caller's context", name, n)
				}
				return nil
			})
		})
	}
}

// This test runs in real time, because virtual time stops while a goroutine waits for a mutex.
func TestContext_KeepCanEndLeaseWhileObserversChange(t *testing.T) {
	clock, ignore := new(locktest.FakeClock), func(context.Context, redlock.Event) {}
	c := locktest.OpenWith(t, redistest.Start(t, 1), clock, redis.Options{}, longTTL, redlock.WithLogger(slog.New(slog.DiscardHandler)))
	for name, change := range map[string]func(){"add": func() { c.Observe(ignore) }, "detach": c.Observe(ignore)} {
		outer := locktest.Acquire(t, c.Mutex(name))
		var all sync.WaitGroup
		detach := c.ObserveWith(func(ctx context.Context) context.Context {
			all.Go(change)
			redistest.Eventually(t, name+" waits for this function", func() bool { return redlock.IsChangingObservers(c) })
			clock.Advance(time.Hour)
			var canceled atomic.Bool
			all.Go(func() { canceled.Store(ctx.Err() != nil) })
			redistest.Eventually(t, "Err reports the expiry during "+name, canceled.Load)
			return ctx
		}, ignore)
		_, err := c.Mutex("inner").TryAcquire(outer.Context())
		locktest.WantErr(t, err, redlock.ErrLeaseLost)
		all.Wait()
		detach()
	}
}

// Another goroutine has canceled the outer context, but is still busy with its many children.
func TestContext_AwaitsCancellationInProgress(t *testing.T) {
	for range 10 {
		locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
			clock := new(locktest.FakeClock)
			c := cl.ClientWithClock(clock)
			outer := locktest.Acquire(t, c.Mutex("outer")).Context()
			cancels := make([]context.CancelFunc, 20_000)
			for i := range cancels {
				_, cancels[i] = context.WithCancel(outer)
			}
			locktest.WantErr(t, redlock.Do(outer, c.Mutex("inner", longTTL), func(ctx context.Context) error {
				done := outer.Done()
				clock.Advance(ttl)
				var returned atomic.Bool
				go func() {
					_ = outer.Err()
					returned.Store(true)
				}()
				for !await.IsClosed(done) && !returned.Load() { // a blocked goroutine would wake too late
					runtime.Gosched()
				}
				return ctx.Err()
			}), context.Canceled)
		})
	}
}

// Several callers nest the same leases in different orders, and check their contexts while the leases expire.
func TestContext_ConcurrentChecksOfNestedLeases(t *testing.T) {
	const callers, checkersPerCaller = 4, 8
	rnd, checks := randtest.New(t), slices.Sorted(maps.Keys(locktest.ContextChecks))
	for range locktest.Size(500, 50) {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			clock, rec := new(locktest.FakeClock), new(locktest.Recorder)
			c := cl.ClientWithClock(clock, redlock.WithObserver(rec.Observe), redlock.WithAutoExtend(false))
			leases := make([]*redlock.Lease, 2+rnd.IntN(3))
			for i := range leases {
				leases[i] = locktest.Acquire(t, c.Mutex(fmt.Sprint(i), redlock.WithTTL(time.Duration(1+rnd.IntN(3))*time.Second)))
			}
			anyExpired := func() bool {
				return slices.ContainsFunc(leases, func(l *redlock.Lease) bool { return l.Validity() == 0 })
			}
			checkUntilExpiry := func(ctx context.Context, check string) {
				for expired := false; !expired; runtime.Gosched() {
					expired = anyExpired()
					if canceled := locktest.ContextChecks[check](ctx); expired && !canceled || canceled && !anyExpired() {
						t.Errorf("%s: canceled: %t, but a lease has expired: %t", check, canceled, expired)
					}
				}
			}

			var checkers sync.WaitGroup
			for range callers {
				order := slices.Clone(leases)
				rnd.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
				ctx := nestLeases(t, order)
				for range checkersPerCaller {
					check := checks[rnd.IntN(len(checks))]
					checkers.Go(func() { checkUntilExpiry(ctx, check) })
				}
			}
			for range 3 {
				runtime.Gosched()
				clock.Advance(time.Second)
			}
			checkers.Wait()
			time.Sleep(time.Second)
			locktest.WantLastEvents(t, rec.Since(0))
		})
	}
}

// nestLeases returns the context of a Do for the first lease, inside the contexts of the others. Each Do returns when the
// test ends.
func nestLeases(t *testing.T, leases []*redlock.Lease) context.Context {
	t.Helper()
	if len(leases) == 1 {
		return leases[0].Context()
	}
	outer, inner := nestLeases(t, leases[1:]), make(chan context.Context)
	go func() {
		_ = redlock.Do(outer, fixedLocker{leases[0]}, func(ctx context.Context) error {
			inner <- ctx
			<-t.Context().Done()
			return nil
		})
	}()
	return <-inner
}
