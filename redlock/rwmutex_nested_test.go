package redlock_test

import (
	"context"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// limitedWait ends the wait of a reader that is stuck behind a writer.
var limitedWait = redlock.WithWait(5 * time.Second)

// queueWriter lets another client wait for the write side of lock "a". The channel gets the result of its Do.
func queueWriter(t *testing.T, cl *locktest.Cluster) <-chan error {
	writer, written := cl.Client().RWMutex("a", redlock.WithWait(time.Minute)).Writer(), make(chan error, 1)
	go func() { written <- redlock.Do(t.Context(), writer, locktest.Noop) }()
	time.Sleep(100 * ms)
	return written
}

// inGoroutine runs f in another goroutine, and waits for its result.
func inGoroutine(f func() error) error {
	var g errgroup.Group
	g.Go(f)
	return g.Wait()
}

// nestings are the ways in which a function under a lease passes its context on. Those that are detached may outlive it.
var nestings = map[string]struct {
	call       func(ctx context.Context, c *locktest.Client, f func(context.Context) error) error
	isDetached bool
}{
	"directly": {call: func(ctx context.Context, _ *locktest.Client, f func(context.Context) error) error { return f(ctx) }},
	"with a timeout": {call: func(ctx context.Context, _ *locktest.Client, f func(context.Context) error) error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		return f(ctx)
	}},
	"in a goroutine": {call: func(ctx context.Context, _ *locktest.Client, f func(context.Context) error) error {
		return inGoroutine(func() error { return f(ctx) })
	}},
	"inside a mutex": {call: func(ctx context.Context, c *locktest.Client, f func(context.Context) error) error {
		return redlock.Do(ctx, c.Mutex("a"), f)
	}},
	"in a detached goroutine": {isDetached: true, call: func(ctx context.Context, _ *locktest.Client, f func(context.Context) error) error {
		return inGoroutine(func() error { return f(context.WithoutCancel(ctx)) })
	}},
	"with the lease's context": {isDetached: true, call: func(ctx context.Context, _ *locktest.Client, f func(context.Context) error) error {
		lease, _ := redlock.FromContext(ctx)
		return f(lease.Context())
	}},
}

func TestNestedRead_GoesAheadOfWriter(t *testing.T) {
	for name, nesting := range nestings {
		t.Run(name, func(t *testing.T) {
			for _, n := range []int{1, 3} {
				locktest.Run(t, n, func(t *testing.T, cl *locktest.Cluster) {
					c := cl.Client()
					reader := c.RWMutex("a", limitedWait).Reader()
					var written <-chan error
					err := redlock.Do(t.Context(), reader, func(ctx context.Context) error {
						written = queueWriter(t, cl)
						began := time.Now()
						return nesting.call(ctx, c, func(ctx context.Context) error {
							return redlock.Do(ctx, reader, func(ctx context.Context) error {
								if waited := time.Since(began); waited > ms {
									t.Errorf("the inner reader has waited for %v", waited)
								}
								err := redlock.Do(ctx, reader, locktest.Noop) // a third level
								time.Sleep(time.Second)
								if len(written) > 0 {
									t.Error("the writer has run beside the readers")
								}
								return err
							})
						})
					})
					locktest.WantErr(t, err, nil)
					locktest.WantErr(t, <-written, nil)
					cl.WantNoLeaks(11 * time.Second)
				})
			}
		})
	}
}

// Only a client's first few waiters poll, and its other readers are ahead of the nested ones at first.
func TestNestedRead_ManyGoAheadOfLongQueue(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		reader := cl.Client().RWMutex("a", limitedWait).Reader()
		outer := locktest.Acquire(t, reader)
		written := queueWriter(t, cl)
		var unrelated, nested errgroup.Group
		for range 20 {
			unrelated.Go(func() error { return redlock.Do(t.Context(), reader, locktest.Noop) })
		}
		time.Sleep(100 * ms)
		for range 20 {
			nested.Go(func() error { return redlock.Do(outer.Context(), reader, locktest.Noop) })
		}
		if waited := locktest.Elapsed(func() { locktest.WantErr(t, nested.Wait(), nil) }); waited > 200*ms {
			t.Errorf("the nested readers have waited for %v", waited)
		}
		locktest.Release(t, outer)
		locktest.WantErr(t, <-written, nil)
		locktest.WantErr(t, unrelated.Wait(), nil)
	})
}

func TestNestedRead_AcceptsDowngradedLease(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		rw := cl.Client().RWMutex("a", limitedWait)
		outer := locktest.Acquire(t, rw.Writer())
		written := queueWriter(t, cl)
		locktest.WantErr(t, redlock.Do(outer.Context(), rw.Reader(), locktest.Noop), redlock.ErrWouldDeadlock)
		locktest.WantErr(t, rw.Downgrade(t.Context(), outer), nil)
		locktest.WantErr(t, redlock.Do(outer.Context(), rw.Reader(), locktest.Noop), nil)
		locktest.Release(t, outer)
		locktest.WantErr(t, <-written, nil)
	})
}

func TestNestedRead_OtherReadersStayBehindWriter(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client(redlock.WithTTL(time.Hour))
		reader := c.RWMutex("a", limitedWait).Reader()
		outer, released := locktest.Acquire(t, reader), locktest.Acquire(t, reader)
		ofOtherClient := locktest.Acquire(t, cl.Client(redlock.WithTTL(time.Hour)).RWMutex("a").Reader())
		locktest.Release(t, released)
		written := queueWriter(t, cl)
		for name, ctx := range map[string]context.Context{
			"no lease":                  t.Context(),
			"WithoutLease":              redlock.WithoutLease(outer.Context()),
			"a released lease":          context.WithoutCancel(released.Context()),
			"another client's lease":    ofOtherClient.Context(),
			"a reader of another lock":  locktest.Acquire(t, c.RWMutex("b").Reader()).Context(),
			"a mutex of the same name":  locktest.Acquire(t, c.Mutex("a")).Context(),
			"a permit of the same name": locktest.Acquire(t, c.Semaphore("a", 2)).Context(),
		} {
			t.Log(name)
			locktest.WantErr(t, redlock.Do(ctx, reader, locktest.Noop), redlock.ErrWaitExpired)
		}
		_, err := reader.TryAcquire(outer.Context())
		locktest.WantErr(t, err, redlock.ErrHeld)
		_, err = c.RWMutex("a", redlock.WithRetry(redlock.RetryPolicy{Attempts: 1})).Reader().Acquire(outer.Context())
		locktest.WantErr(t, err, redlock.ErrAttemptsExhausted)
		locktest.Release(t, outer)
		locktest.Release(t, ofOtherClient)
		locktest.WantErr(t, <-written, nil)
	})
}

// A read lease gives no priority among the waiters for another kind of lock with the same name.
func TestNestedRead_IsOnlyForReaders(t *testing.T) {
	for _, kind := range locktest.FairKinds {
		t.Run(kind, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				c := cl.Client()
				lock, read := locktest.ExclusiveKinds[kind](c.Client), locktest.Acquire(t, c.RWMutex("a").Reader())
				holder := read
				if kind != "writer" {
					holder = locktest.Acquire(t, lock)
				}
				served := make(chan int, 2)
				for i, ctx := range []context.Context{t.Context(), context.WithoutCancel(read.Context())} {
					go func() { _ = redlock.Do(ctx, lock, func(context.Context) error { served <- i; return nil }) }()
					time.Sleep(100 * ms)
				}
				locktest.Release(t, holder)
				if first, second := <-served, <-served; first != 0 {
					t.Errorf("served in the order %d, %d", first, second)
				}
			})
		})
	}
}

// A waiter whose attempt is too late for its TTL, or finds no quorum, rejoins at the end of the queue. A nested reader must not.
func TestNestedRead_StaysAheadAfterFailedAttempt(t *testing.T) {
	for name, fail := range map[string]func(*locktest.FakeClock) locktest.Fault{
		"late":      func(clock *locktest.FakeClock) locktest.Fault { clock.Advance(ttl); return locktest.Fault{} },
		"no quorum": func(*locktest.FakeClock) locktest.Fault { return locktest.Disconnect(nil) },
	} {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
				clock := new(locktest.FakeClock)
				c := cl.ClientWithClock(clock)
				outer := locktest.Acquire(t, c.RWMutex("a", redlock.WithTTL(time.Hour)).Reader())
				written := queueWriter(t, cl)
				failed := false
				c.Inject(locktest.Only(node.Acquire, func(op *node.Op) locktest.Fault {
					if failed || !op.Ticket.Settled {
						return locktest.Fault{}
					}
					failed = true
					return fail(clock)
				}))
				locktest.WantErr(t, redlock.Do(outer.Context(), c.RWMutex("a", limitedWait).Reader(), locktest.Noop), nil)
				if attempts := len(c.Sent(node.Acquire)) - 1; attempts < 3 {
					t.Errorf("%d attempts, want a refused, a failed and a successful one", attempts)
				}
				locktest.Release(t, outer)
				locktest.WantErr(t, <-written, nil)
			})
		})
	}
}

// The masters have lost the outer lease, and a writer has taken the lock.
func TestNestedRead_WaitsForWriterThatHolds(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		rw, other := cl.Client().RWMutex("a", limitedWait), cl.Client().RWMutex("a")
		outer := locktest.Acquire(t, rw.Reader())
		locktest.WantErr(t, other.ForceRelease(t.Context(), outer.Holder()), nil)
		locktest.Acquire(t, other.Writer())
		locktest.WantErr(t, redlock.Do(outer.Context(), rw.Reader(), locktest.Noop), redlock.ErrWaitExpired)
	})
}

func TestNestedRead_CostsNoMoreWithoutWriter(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		reader := c.RWMutex("a").Reader()
		locktest.WantErr(t, redlock.Do(locktest.Acquire(t, reader).Context(), reader, locktest.Noop), nil)
		attempts := c.Sent(node.Acquire)
		if len(attempts) != 2 || len(c.Sent(node.Enqueue)) > 0 || c.Links[0].Subscriptions.Load() > 0 {
			t.Fatalf("%d attempts and %d heartbeats for two readers", len(attempts), len(c.Sent(node.Enqueue)))
		}
		if ticket := attempts[1].Op.Ticket; !ticket.New || ticket.Settled {
			t.Errorf("the masters would store and remove the ticket %+v", ticket)
		}
	})
}
