package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/testsupport/fencingtest"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// By the time Acquire returns, the guard rejects the previous holder.
func TestFence_CheckedBeforeAcquireReturns(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		guard := fencing.NewMemoryGuard()
		c := cl.Client(redlock.WithFence(guard))
		for what, l := range map[string]redlock.Locker{
			"mutex": c.Mutex("mutex"), "group": c.Group([]string{"group", "another"}), "writer": c.RWMutex("writer").Writer(),
		} {
			late := locktest.Acquire(t, l)
			locktest.Release(t, late)
			next := locktest.Acquire(t, l)
			for _, name := range next.Names() {
				if err := guard.Check(t.Context(), name, late.Token()); !errors.Is(err, fencing.ErrStale) {
					t.Errorf("%s: the guard accepts the previous holder of %q: %v", what, name, err)
				}
				locktest.WantErr(t, guard.Check(t.Context(), name, next.Token()), nil)
			}
		}
		err := redlock.Do(t.Context(), c.Mutex("do"), func(ctx context.Context) error {
			lease, _ := redlock.FromContext(ctx)
			return guard.Check(ctx, "do", lease.Token()-1)
		})
		locktest.WantErr(t, err, fencing.ErrStale)
	})
}

func TestFence_RejectedLeaseIsReleased(t *testing.T) {
	broken := errors.New("no connection")
	for _, tt := range []struct {
		name  string
		guard fencingtest.GuardFunc
		want  error
	}{
		{"it refuses", func(_ context.Context, name string, t fencing.Token) error {
			return fmt.Errorf("%s %d: %w", name, t, fencing.ErrStale)
		}, fencing.ErrStale},
		{"guard unavailable", func(context.Context, string, fencing.Token) error { return broken }, broken},
		{
			"it hangs",
			func(ctx context.Context, _ string, _ fencing.Token) error { <-ctx.Done(); return ctx.Err() },
			context.DeadlineExceeded,
		},
		{
			"check outlasts the lease",
			func(context.Context, string, fencing.Token) error { time.Sleep(2 * ttl); return nil },
			context.DeadlineExceeded,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				m := cl.Client().Mutex("a", redlock.WithFence(tt.guard))
				ran, err := redlock.TryDo(t.Context(), m, locktest.Noop)
				locktest.WantErr(t, err, redlock.ErrNotFenced)
				if ran || !errors.Is(err, tt.want) {
					t.Errorf("ran: %v, error: %v", ran, err)
				}
				_, err = m.Acquire(t.Context())
				locktest.WantErr(t, err, redlock.ErrNotFenced)
				cl.WantFree()
			})
		})
	}
}

func TestFence_PanicReleasesLock(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		guard := fencingtest.GuardFunc(func(context.Context, string, fencing.Token) error { panic("guard") })
		var rec locktest.Recorder
		defer func() {
			if r := recover(); r != "guard" {
				t.Errorf("recovered %v, want the guard's panic", r)
			}
			cl.WantFree()
			events := locktest.FilterEvents[redlock.AcquireEvent](rec.Since(0))
			if len(events) != 1 {
				t.Errorf("got %d AcquireEvents, want one that reports the failure", len(events))
			}
		}()
		_, _ = cl.Client(redlock.WithObserver(rec.Observe)).Mutex("a", redlock.WithFence(guard)).Acquire(t.Context())
	})
}

// The guard takes a lock of its own, whose holder says nothing about the fenced lock.
func TestFence_TryDoReportsContentionInGuard(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		guard := fencingtest.GuardFunc(func(context.Context, string, fencing.Token) error { return redlock.ErrNotAcquired })
		_, err := redlock.TryDo(t.Context(), cl.Client().Mutex("a", redlock.WithFence(guard)), locktest.Noop)
		locktest.WantErr(t, err, redlock.ErrNotFenced)
	})
}

// I7: a driver may report a cancellation with an error of its own.
func TestFence_CanceledCheckMatchesContext(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		cause := errors.New("shutting down")
		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		guard := fencingtest.GuardFunc(func(context.Context, string, fencing.Token) error {
			cancel(cause)
			return errors.New("statement aborted")
		})
		_, err := cl.Client().Mutex("a", redlock.WithFence(guard)).Acquire(ctx)
		for _, want := range []error{redlock.ErrNotFenced, context.Canceled, cause} {
			locktest.WantErr(t, err, want)
		}
	})
}

func TestFence_InvalidForSharedLocks(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client(redlock.WithFence(fencing.NewMemoryGuard()))
		for _, l := range []redlock.Locker{c.Semaphore("a", 2), c.RWMutex("a").Reader()} {
			_, err := l.TryAcquire(t.Context())
			locktest.WantErr(t, err, redlock.ErrInvalid)
		}
		locktest.Release(t, locktest.Acquire(t, c.Semaphore("a", 2, redlock.WithFence(nil))))
	})
}

func TestLead_RetriesFenceErrors(t *testing.T) {
	t.Run("the storage is down for a second", func(t *testing.T) {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			back := time.Now().Add(time.Second)
			guard := fencingtest.GuardFunc(func(context.Context, string, fencing.Token) error {
				if time.Now().Before(back) {
					return errors.New("connection refused")
				}
				return nil
			})
			var log strings.Builder
			c := cl.Client(redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
			locktest.WantErr(t, redlock.Lead(t.Context(), c.Mutex("a", redlock.WithFence(guard)), locktest.Noop), nil)
			locktest.WantErr(t, c.Close(), nil)
			if n := strings.Count(log.String(), "connection refused"); n != 1 {
				t.Errorf("the outage was logged %d times, want once", n)
			}
		})
	})
	t.Run("WithWait expires during the check", func(t *testing.T) {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			l := locktest.Acquire(t, cl.Client().Mutex("a"))
			time.AfterFunc(980*ms, func() { _ = l.Release(t.Context()) })
			locktest.WantErr(t, redlock.Lead(t.Context(),
				cl.Client().Mutex("a", slowFence(2*locktest.NodeTimeout), redlock.WithWait(time.Second)), locktest.Noop), nil)
		})
	})
}

func TestClose_CancelsFenceCheck(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c, done := cl.Client(), make(chan error)
		go func() { done <- redlock.Do(t.Context(), c.Mutex("a", slowFence(3*time.Second)), locktest.Noop) }()
		synctest.Wait()
		closed := c.Close()
		locktest.WantElapsed(t, 0, func() { locktest.WantErr(t, <-done, redlock.ErrClosed) })
		locktest.WantErr(t, closed, nil)
		cl.WantFree()
	})
}

func TestFence_SlowCheckExtendsInTime(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.WantErr(t, redlock.Do(t.Context(), cl.Client().Mutex("a", slowFence(8500*ms)), func(context.Context) error {
			time.Sleep(ttl)
			return nil
		}), nil)
		l := locktest.Acquire(t, cl.Client().Mutex("b", slowFence(locktest.Validity(ttl)-10*ms), redlock.WithAutoExtend(true)))
		time.Sleep(ttl)
		locktest.Release(t, l)
	})
}

func TestClose_ReleasesDespiteHungFence(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		hung := fencingtest.GuardFunc(func(context.Context, string, fencing.Token) error {
			time.Sleep(ttl / 2)
			return nil
		})
		c, done := cl.Client(redlock.WithFence(hung)), make(chan error)
		go func() { done <- redlock.Do(t.Context(), c.Mutex("a"), locktest.Noop) }()
		synctest.Wait()
		locktest.WantErr(t, c.Close(), nil)
		locktest.WantErr(t, <-done, redlock.ErrClosed)
		cl.WantFree()
	})
}

// slowFence is a guard that accepts every token after d.
func slowFence(d time.Duration) redlock.Option {
	return redlock.WithFence(fencingtest.GuardFunc(func(ctx context.Context, _ string, _ fencing.Token) error {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}))
}

// The second caller times out in the client's local queue, before it has made an attempt.
func TestFence_SlowCheckIsContention(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		m := cl.Client().Mutex("a", slowFence(time.Second))
		var first sync.WaitGroup
		defer first.Wait()
		first.Go(func() { locktest.Acquire(t, m) })
		time.Sleep(ms)
		ctx, cancel := context.WithTimeout(t.Context(), 100*ms)
		defer cancel()
		_, err := m.Acquire(ctx)
		locktest.WantErr(t, err, redlock.ErrNotAcquired, locktest.Not(redlock.ErrNoQuorum))
	})
}

// Callers arrive faster than they are served, so each gets the lock just before its wait ends.
func TestFence_BusyLockServesLateWinners(t *testing.T) {
	for _, kind := range []string{"mutex", "fair group", "writer"} {
		locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
			lock := locktest.ExclusiveKinds[kind](cl.Client().Client, slowFence(10*ms), redlock.WithWait(200*ms))
			var callers sync.WaitGroup
			for range 60 {
				callers.Go(func() {
					err := redlock.Do(t.Context(), lock, func(context.Context) error { time.Sleep(20 * ms); return nil })
					if errors.Is(err, redlock.ErrNotFenced) {
						t.Errorf("%s: %v", kind, err)
					}
				})
				time.Sleep(7*ms + time.Microsecond)
			}
			callers.Wait()
		})
	}
}

func TestFence_LimitsHungCheck(t *testing.T) {
	hung := redlock.WithFence(fencingtest.GuardFunc(func(ctx context.Context, _ string, _ fencing.Token) error {
		<-ctx.Done()
		return context.Cause(ctx)
	}))
	for name, test := range map[string]struct {
		held, wait, deadline, took time.Duration
		want                       error
	}{
		"free lock":    {0, 50 * ms, forever, 50 * ms, redlock.ErrWaitExpired},
		"early winner": {10 * ms, 500 * ms, forever, 500 * ms, redlock.ErrWaitExpired},
		"late winner":  {490 * ms, 500 * ms, forever, 490*ms + locktest.NodeTimeout, redlock.ErrWaitExpired},
		"short wait":   {40 * ms, 50 * ms, forever, 90 * ms, redlock.ErrWaitExpired},
		"own deadline": {490 * ms, 500 * ms, 510 * ms, 510 * ms, errCause},
	} {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
				if test.held > 0 {
					holder := locktest.Hold(t, cl)
					time.AfterFunc(test.held, func() { _ = holder.Release(t.Context()) })
				}
				ctx, cancel := context.WithTimeoutCause(t.Context(), test.deadline, errCause)
				defer cancel()
				locktest.WantElapsed(t, test.took, func() {
					_, err := cl.Client().Mutex("a", hung, redlock.WithWait(test.wait)).Acquire(ctx)
					locktest.WantErr(t, err, redlock.ErrNotFenced)
					locktest.WantErr(t, err, test.want)
				})
				cl.WantFree()
			})
		})
	}
}
