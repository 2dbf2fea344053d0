package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// inGeneration runs f as the last of n jobs that descend from the holder of parent. Each job inherits its parent's context,
// takes the read lock, and then releases its parent's lease.
func inGeneration(t *testing.T, n int, parent *redlock.Lease, reader redlock.Locker, f func(context.Context) error) error {
	return inGoroutine(func() error {
		return redlock.Do(context.WithoutCancel(parent.Context()), reader, func(ctx context.Context) error {
			locktest.WantErr(t, parent.Release(ctx), nil)
			if n == 1 {
				return f(ctx)
			}
			lease, _ := redlock.FromContext(ctx)
			return inGeneration(t, n-1, lease, reader, f)
		})
	})
}

// Only the job's own lease is left to admit its inner read.
func TestNestedRead_InJobIsLimitedOnlyAfterFourOvertakes(t *testing.T) {
	for _, tt := range []struct {
		generation         int
		writerFirst, limit bool
	}{
		{generation: 1},
		{generation: 9},
		{generation: 1, writerFirst: true},
		{generation: 3, writerFirst: true},
		{generation: 4, writerFirst: true, limit: true},
	} {
		for name, nesting := range nestings {
			t.Run(fmt.Sprintf("%+v/%s", tt, name), func(t *testing.T) {
				locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
					c := cl.Client()
					reader := c.RWMutex("a", limitedWait).Reader()
					request := locktest.Acquire(t, reader)
					var written <-chan error
					if tt.writerFirst {
						written = queueWriter(t, cl)
					}
					err := inGeneration(t, tt.generation, request, reader, func(ctx context.Context) error {
						if !tt.writerFirst {
							written = queueWriter(t, cl)
						}
						return nesting.call(ctx, c, func(ctx context.Context) error { return redlock.Do(ctx, reader, locktest.Noop) })
					})
					var want error
					if tt.limit && nesting.isDetached {
						want = redlock.ErrWaitExpired
					}
					locktest.WantErr(t, err, want)
					locktest.WantErr(t, <-written, nil)
				})
			})
		}
	}
}

// Each level has gone ahead with the outermost lease, so the depth does not add to its overtakes.
func TestNestedRead_SurvivesLossOfOutermostLease(t *testing.T) {
	for _, levels := range []int{3, 9} {
		t.Run(fmt.Sprint(levels, " levels"), func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				rw := cl.Client().RWMutex("a", limitedWait)
				leases := []*redlock.Lease{locktest.Acquire(t, rw.Reader())}
				written := queueWriter(t, cl)
				for i := range levels - 2 {
					inner, err := rw.Reader().Acquire(leases[i].Context())
					locktest.WantErr(t, err, nil)
					leases = append(leases, inner)
				}
				innermost := leases[len(leases)-1]
				for _, l := range leases[:len(leases)-1] {
					locktest.WantErr(t, rw.ForceRelease(t.Context(), l.Holder()), nil)
					locktest.WantErr(t, l.Extend(t.Context(), ttl), redlock.ErrLeaseLost)
				}
				locktest.WantErr(t, redlock.Do(innermost.Context(), rw.Reader(), locktest.Noop), nil)
				locktest.Release(t, innermost)
				locktest.WantErr(t, <-written, nil)
			})
		})
	}
}

// In each chain, a reader releases its lease only after its successor has asked for one.
func TestNestedRead_ChainStarvesNoWriter(t *testing.T) {
	const hold = 200 * ms
	type work = func(context.Context) error
	// afterAcquire passes on the lease's context instead of a function's.
	afterAcquire := func(ctx context.Context, l redlock.Locker, f work) error {
		lease, err := l.Acquire(ctx)
		if err != nil {
			return err
		}
		return errors.Join(f(lease.Context()), lease.Release(ctx))
	}
	for name, tt := range map[string]struct {
		// link calls f under the read lock, with the context for its successor. No other link uses its mutex.
		link      func(ctx context.Context, reader, mutex redlock.Locker, f work) error
		overtakes int32
	}{
		"detached": {func(ctx context.Context, reader, _ redlock.Locker, f work) error {
			return redlock.Do(ctx, reader, func(ctx context.Context) error { return f(context.WithoutCancel(ctx)) })
		}, 4},
		"hand over hand": {func(ctx context.Context, reader, _ redlock.Locker, f work) error {
			return afterAcquire(ctx, reader, f)
		}, 4},
		"through a mutex's lease": {func(ctx context.Context, reader, mutex redlock.Locker, f work) error {
			return redlock.Do(ctx, reader, func(ctx context.Context) error { return afterAcquire(ctx, mutex, f) })
		}, 4},
		"under a mutex of its own": {func(ctx context.Context, reader, mutex redlock.Locker, f work) error {
			return redlock.Do(ctx, mutex, func(ctx context.Context) error {
				return redlock.Do(ctx, reader, func(ctx context.Context) error { return f(context.WithoutCancel(ctx)) })
			})
		}, 4},
		"without the lease, as advised": {func(ctx context.Context, reader, _ redlock.Locker, f work) error {
			return redlock.Do(ctx, reader, func(ctx context.Context) error { return f(redlock.WithoutLease(context.WithoutCancel(ctx))) })
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				c := cl.Client()
				var links sync.WaitGroup
				var started atomic.Int32
				var startLink func(context.Context)
				startLink = func(ctx context.Context) {
					links.Go(func() {
						_ = tt.link(ctx, c.RWMutex("a").Reader(), c.Mutex(fmt.Sprint("link", started.Load())), func(ctx context.Context) error {
							started.Add(1)
							time.Sleep(hold / 2)
							startLink(ctx)
							time.Sleep(hold / 2)
							return nil
						})
					})
				}
				startLink(t.Context())
				time.Sleep(10 * ms)
				_, err := cl.Client().RWMutex("a", limitedWait).Writer().Acquire(t.Context())
				if overtakes := started.Load() - 1; err != nil || overtakes != tt.overtakes {
					t.Errorf("%d successors have overtaken the writer, want %d: %v", overtakes, tt.overtakes, err)
				}
				_ = c.Close()
				links.Wait()
			})
		})
	}
}
