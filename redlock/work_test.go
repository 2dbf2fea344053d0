package redlock_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/redlock"
)

// doing runs a function under the mutex "job" that goes on for a while after its context has ended, and returns when it has begun.
func doing(t *testing.T, c *peer, on time.Duration) (ended <-chan error) {
	t.Helper()
	began, result := make(chan struct{}), make(chan error, 1)
	go func() {
		result <- redlock.Do(t.Context(), c.Mutex("job"), func(ctx context.Context) error {
			close(began)
			<-ctx.Done()
			if cause := context.Cause(ctx); !errors.Is(cause, redlock.ErrClosed) {
				t.Errorf("the function's context ends with %v", cause)
			}
			time.Sleep(on)
			return nil
		})
	}()
	<-began
	return result
}

func TestShutdownKeepsALockUntilItsFunctionHasReturned(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		plain := acquire(t, c.Mutex("plain"))
		ended := doing(t, c, 3*ttl)
		go func() {
			time.Sleep(ms)
			wantOver(t, plain, redlock.ErrClosed) // released at once
			if l, err := w.client().Mutex("plain").TryAcquire(t.Context()); err != nil {
				t.Errorf("a lease from Acquire waits for a function: %v", err)
			} else {
				_ = l.Release(context.Background())
			}
		}()
		next := make(chan time.Duration, 1)
		began := time.Now()
		go func() {
			if _, err := w.client().Mutex("job").Acquire(t.Context()); err != nil {
				t.Error(err)
			}
			next <- time.Since(began)
		}()
		wantTook(t, 3*ttl, func() { wantErr(t, c.Shutdown(t.Context()), nil) })
		wantErr(t, <-ended, nil)
		if d := <-next; d < 3*ttl || d > 3*ttl+time.Second {
			t.Errorf("the next one gets the lock after %v, the function worked for %v", d, 3*ttl)
		}
	})
}

func TestAFunctionThatDoesNotReturnKeepsItsLockUntilTheTTLHasPassed(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		ended := doing(t, c, time.Minute)
		err := c.Close()
		wantErr(t, err, context.DeadlineExceeded)
		if !strings.Contains(err.Error(), `"job"`) || !strings.Contains(err.Error(), ttl.String()) {
			t.Errorf("the error does not name the lock and its TTL: %v", err)
		}
		if _, err := w.client().Mutex("job").TryAcquire(t.Context()); !errors.Is(err, redlock.ErrNotAcquired) {
			t.Errorf("the lock is free under a function that still works: %v", err)
		}
		wantTook(t, 0, func() { wantErr(t, c.Close(), nil) })
		began := time.Now()
		acquire(t, w.client().Mutex("job"))
		if d := time.Since(began); d > ttl {
			t.Errorf("the lock is free only after %v", d)
		}
		wantErr(t, <-ended, redlock.ErrClosed)
	})
}

func TestAFunctionMayShutItsClientDown(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		err := redlock.Do(t.Context(), c.Mutex("job"), func(ctx context.Context) error { return c.Shutdown(ctx) })
		if err != nil && !errors.Is(err, redlock.ErrClosed) {
			t.Error(err)
		}
		w.wantFree()
	})
}

func TestShutdown_ReportsFailedRelease(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		go func() {
			_ = redlock.Do(t.Context(), c.Mutex("a"), func(ctx context.Context) error { <-ctx.Done(); return nil })
		}()
		synctest.Wait()
		c.meddle(cut)
		err := c.Shutdown(t.Context())
		w.wantLocks(3)
		wantErr(t, err, redlock.ErrNoQuorum)
	})
}

func TestShutdown_WaitsAfterLeaseLoss(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c, returned := w.client(), make(chan struct{})
		go func() {
			_ = redlock.Do(t.Context(), c.Mutex("a", redlock.WithMaxHold(time.Second)), func(context.Context) error {
				defer close(returned)
				time.Sleep(3 * time.Second)
				return nil
			})
		}()
		time.Sleep(2 * time.Second)
		wantErr(t, c.Shutdown(t.Context()), nil)
		wantTook(t, 0, func() { <-returned })
	})
}

func TestShutdown_ReportsRunningFunctionAfterLeaseLoss(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c := w.client(redlock.WithMaxHold(time.Second))
		err := redlock.Do(t.Context(), c.Mutex("a"), func(ctx context.Context) error {
			<-ctx.Done()
			return c.Close()
		})
		wantErr(t, err, context.DeadlineExceeded)
	})
}

func TestShutdown_ReportsConcurrentRelease(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		l := acquire(t, c.Mutex("a"))
		c.meddle(deafen)
		go func() { _ = l.Release(t.Context()) }()
		synctest.Wait()
		wantErr(t, c.Shutdown(t.Context()), redlock.ErrNoQuorum)
	})
}

// hookedLocker passes the result of a successful Acquire through a hook.
type hookedLocker struct {
	redlock.Locker
	hook func(l *redlock.Lease) error
}

func (h hookedLocker) Acquire(ctx context.Context) (*redlock.Lease, error) {
	l, err := h.Locker.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	return l, h.hook(l)
}

func TestShutdown_StartsNoFunction(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		locker := hookedLocker{c.Mutex("a"), func(l *redlock.Lease) error {
			c.meddle(deafen)
			go func() { _ = l.Verify(t.Context()) }() // delays the release by Shutdown
			synctest.Wait()
			go func() { _ = c.Close() }()
			synctest.Wait()
			return nil
		}}
		wantErr(t, redlock.Do(t.Context(), locker, func(context.Context) error {
			t.Error("the function runs under a lock that Shutdown is releasing")
			return nil
		}), redlock.ErrClosed)
		time.Sleep(ttl)
	})
}
