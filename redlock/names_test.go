package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redquorum/locks/redlock"
)

// Whoever waits in vain reads who has the lock, also where others wait before it, or have it too.
func TestTheErrorNamesAHolder(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		web, other := w.client(redlock.WithLabel("web-3")), w.client(redlock.WithLabel("web-4"))
		for name, tt := range map[string]struct {
			lock func(c *redlock.Client, name string) redlock.Locker
			want string
		}{
			"mutex":      {func(c *redlock.Client, name string) redlock.Locker { return c.Mutex(name) }, "held by web-3 for"},
			"fair":       {func(c *redlock.Client, name string) redlock.Locker { return c.Mutex(name, redlock.WithFair(true)) }, "held by web-3 for"},
			"one permit": {func(c *redlock.Client, name string) redlock.Locker { return c.Semaphore(name, 1) }, "held by web-3 for"},
			"permits":    {func(c *redlock.Client, name string) redlock.Locker { return c.Semaphore(name, 2) }, "held by web-3 and others for"},
			"writer":     {func(c *redlock.Client, name string) redlock.Locker { return c.RWMutex(name).Writer() }, "held by web-3 for"},
		} {
			acquire(t, tt.lock(web.Client, name))
			if name == "permits" {
				acquire(t, tt.lock(web.Client, name))
			}
			errs := make(chan error)
			for range 3 {
				go func() {
					ctx, cancel := context.WithTimeout(t.Context(), ttl/4)
					defer cancel()
					_, err := tt.lock(other.Client, name).Acquire(ctx)
					errs <- err
				}()
			}
			for range 3 {
				if err := <-errs; !errors.Is(err, redlock.ErrNotAcquired) || !strings.Contains(err.Error(), tt.want) {
					t.Errorf("%s: %v does not say %q", name, err, tt.want)
				}
			}
		}
		readers := w.client(redlock.WithLabel("web-5")).RWMutex("read").Reader()
		acquire(t, readers)
		acquire(t, readers)
		if _, err := other.RWMutex("read").Writer().TryAcquire(t.Context()); !strings.Contains(err.Error(), "held by web-5 and others for") {
			t.Errorf("who wants to write reads %v", err)
		}
	})
}

func TestTheErrorOfALargeGroupIsShort(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		names := make([]string, redlock.MaxNames)
		for i := range names {
			names[i] = fmt.Sprintf("article-%04d", i)
		}
		c := w.client()
		acquire(t, c.Mutex(names[500]))
		_, err := c.Group(names).TryAcquire(t.Context())
		for _, want := range []string{`acquire "article-0000,article-0001,`, "more", `"article-0500" is held by`} {
			if len(err.Error()) > 1000 || !strings.Contains(err.Error(), want) {
				t.Errorf("%d bytes, which do not say %q: %.1000v", len(err.Error()), want, err)
			}
		}
		var e *redlock.Error
		if !errors.As(err, &e) || e.Name != strings.Join(names, ",") {
			t.Error("programs find other names in the error")
		}
	})
}

func TestHoldersOfASemaphoreHaveAPermitEach(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		s := w.client().Semaphore("databases", 4)
		seen := map[int]bool{}
		for range 4 {
			seen[acquire(t, s).Permit()] = true
		}
		if len(seen) != 4 || !seen[0] || !seen[3] {
			t.Errorf("permits %v", seen)
		}
		if p := acquire(t, w.client().Mutex("a")).Permit(); p != -1 {
			t.Errorf("a mutex has permit %d", p)
		}
	})
}

func TestTheContextOfALeaseKnowsIt(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		l := acquire(t, w.client().Mutex("a"))
		if found, ok := redlock.FromContext(l.Context()); !ok || found != l {
			t.Errorf("%v, %v", found, ok)
		}
	})
}

// Who waits for what it has itself waits for ever. It is told instead: also if it has the lock through another client, and if it has all
// permits of a semaphore.
func TestNobodyWaitsForItself(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		a, b := w.client(), w.client()
		within := func(locks ...redlock.Locker) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			do := nothing
			for _, l := range slices.Backward(locks) {
				inner := do
				do = func(ctx context.Context) error { return redlock.Do(ctx, l, inner) }
			}
			return do(ctx)
		}
		wantErr(t, within(a.Mutex("m"), b.Mutex("m")), redlock.ErrWouldDeadlock)
		wantErr(t, within(a.Mutex("m"), b.Group([]string{"l", "m"})), redlock.ErrWouldDeadlock)
		wantErr(t, within(a.RWMutex("m").Reader(), b.RWMutex("m").Writer()), redlock.ErrWouldDeadlock)
		wantErr(t, within(a.Semaphore("m", 1), b.Semaphore("m", 1)), redlock.ErrWouldDeadlock)
		wantErr(t, within(a.Semaphore("m", 2), a.Semaphore("m", 2), a.Semaphore("m", 2)), redlock.ErrWouldDeadlock)
		wantErr(t, within(a.Semaphore("m", 2), a.Semaphore("m", 2)), nil)
		wantErr(t, within(a.Semaphore("m", 2), b.Mutex("m")), nil)
	})
}

// What a function leaves running gets the lock when the function has returned, if its context goes on. What the function waits for is told.
func TestWhatOutlivesAFunctionGetsItsLock(t *testing.T) {
	free := context.WithoutCancel
	cancelable := func(ctx context.Context) context.Context {
		_, ctx = errgroup.WithContext(free(ctx))
		return ctx
	}
	limited := func(ctx context.Context) context.Context {
		ctx, cancel := context.WithTimeout(free(ctx), time.Minute)
		t.Cleanup(cancel)
		return ctx
	}
	bubble(t, 3, func(t *testing.T, w *world) {
		a := w.client()
		for _, c := range []*peer{a, w.client()} {
			for _, own := range []func(context.Context) context.Context{free, limited, cancelable} {
				got := make(chan error, 1)
				wantErr(t, redlock.Do(t.Context(), a.Mutex("m"), func(ctx context.Context) error {
					wantTook(t, 0, func() {
						_, err := c.Mutex("m").Acquire(own(ctx))
						wantErr(t, err, redlock.ErrWouldDeadlock)
					})
					go func() { got <- redlock.Do(own(ctx), c.Mutex("m"), nothing) }()
					time.Sleep(2 * ttl)
					return nil
				}), nil)
				wantErr(t, <-got, nil)
			}
			_ = redlock.Do(t.Context(), a.Mutex("m"), func(ctx context.Context) error {
				wait := func(ctx context.Context) error {
					g, ctx := errgroup.WithContext(ctx)
					g.Go(func() error { return redlock.Do(ctx, c.Mutex("m"), nothing) })
					return g.Wait()
				}
				wantTook(t, 0, func() { wantErr(t, wait(ctx), redlock.ErrWouldDeadlock) })
				wantTook(t, time.Minute, func() { wantErr(t, wait(limited(ctx)), redlock.ErrWouldDeadlock) })
				return nil
			})
		}
	})
}

func TestDeadlock_DetachedGoroutineInsideAnotherDoWaits(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c, got := w.client(), make(chan error, 1)
		again := func(ctx context.Context) error { return redlock.Do(ctx, c.Mutex("m"), nothing) }
		wantErr(t, redlock.Do(t.Context(), c.Mutex("m"), func(ctx context.Context) error {
			go func() { got <- redlock.Do(context.WithoutCancel(ctx), c.Mutex("other"), again) }()
			time.Sleep(ttl)
			return redlock.Do(ctx, c.Mutex("third"), again)
		}), redlock.ErrWouldDeadlock)
		wantErr(t, <-got, nil)
	})
}

func TestWithoutLease_DisablesDeadlockCheck(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		m := w.client().Mutex("m", redlock.WithWait(time.Second))
		wantErr(t, redlock.Do(t.Context(), m, func(ctx context.Context) error {
			if _, found := redlock.FromContext(redlock.WithoutLease(ctx)); found {
				t.Error("the context still carries the lease")
			}
			return redlock.Do(redlock.WithoutLease(ctx), m, nothing)
		}), redlock.ErrWaitExpired, redlock.ErrWouldDeadlock)
	})
}

// A lease that is lost ends by itself, also if no master hears that: whoever wants the lock waits for it, and for nothing of its own.
func TestALostLeaseIsNoDeadlock(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		a, b := w.client(), w.client()
		_ = redlock.Do(t.Context(), a.Mutex("m", redlock.WithMaxHold(ttl/4)), func(ctx context.Context) error {
			a.meddle(cut)
			<-ctx.Done()
			_, err := b.Mutex("m").Acquire(context.WithoutCancel(ctx))
			wantErr(t, err, nil)
			return nil
		})
	})
}

func TestALeaseThatEndedWhileTheProcessStoodSaysSo(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		clock := &jumper{}
		l := acquire(t, w.clientWith(clock).Mutex("a"))
		time.Sleep(ttl / 10)
		clock.jump(ttl + time.Minute)
		<-l.Context().Done()
		if err := context.Cause(l.Context()); !strings.Contains(err.Error(), "its time ran out while this process was paused for 1m") {
			t.Error(err)
		}
	})
}
