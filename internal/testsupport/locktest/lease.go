package locktest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/redlock"
)

// valid is the validity of a lease of d at the instant at which its round was sent.
func Validity(d time.Duration) time.Duration { return drift.Validity(d, 0, 0.01) }

// nothing is a function to run under a lock.
func Noop(context.Context) error { return nil }

func Acquire(t testing.TB, l redlock.Locker) *redlock.Lease {
	t.Helper()
	lease, err := l.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return lease
}

func Release(t testing.TB, l *redlock.Lease) {
	t.Helper()
	if err := l.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func AcquireBackground(t testing.TB, l redlock.Locker) *redlock.Lease {
	t.Helper()
	lease, err := l.Acquire(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	return lease
}

func ReleaseBackground(t testing.TB, l *redlock.Lease) {
	t.Helper()
	if err := l.Release(context.Background()); err != nil {
		t.Fatal(err)
	}
}

func WantErr(t testing.TB, err, want error, not ...error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("error %v, want %v", err, want)
	}
	for _, n := range not {
		if errors.Is(err, n) {
			t.Fatalf("error %v must not match %v", err, n)
		}
	}
}

// wantOver checks that the lease is over, in every way in which it can be asked; of whatever cause if that is nil.
func WantEnded(t testing.TB, l *redlock.Lease, cause error) {
	t.Helper()
	if v := l.Validity(); v != 0 {
		t.Errorf("validity %v of a lease that is over", v)
	}
	if u := l.Until(); u.After(time.Now()) {
		t.Errorf("deadline %v ahead of a lease that is over", time.Until(u))
	}
	select {
	case <-l.Context().Done():
		if c := context.Cause(l.Context()); cause != nil && !errors.Is(c, cause) {
			t.Errorf("cause %v, want %v", c, cause)
		}
	default:
		t.Error("the context of a lease that is over is not done")
	}
}

// wantHeld checks that the lease is held, and for how long yet.
func WantHeld(t testing.TB, l *redlock.Lease, validity time.Duration) {
	t.Helper()
	if v := l.Validity(); v != validity {
		t.Errorf("validity %v, want %v", v, validity)
	}
	if u := time.Until(l.Until()); u != validity {
		t.Errorf("deadline in %v, want %v", u, validity)
	}
	if err := l.Context().Err(); err != nil {
		t.Errorf("the context of a lease that is held: %v", err)
	}
}

// wantAttempt checks the result of TryAcquire, and releases the lock.
func WantTry(t *testing.T, lock redlock.Locker, want error) {
	t.Helper()
	l, err := lock.TryAcquire(t.Context())
	WantErr(t, err, want)
	if err == nil {
		Release(t, l)
	}
}

// wantExclusive checks at every interval that rival cannot acquire the mutex of l, until l expires.
func WantExclusive(t *testing.T, l *redlock.Lease, rival *Client, interval time.Duration) {
	t.Helper()
	for ; l.Validity() > 0; time.Sleep(interval) {
		if second, err := rival.Mutex(l.Name()).TryAcquire(t.Context()); err == nil && l.Validity() > 0 {
			t.Fatalf("two holders, for %v and %v", l.Validity(), second.Validity())
		}
	}
}

// tryUnrelated acquires and releases an uncontended lock.
func TryUnrelated(t *testing.T, c *Client) error {
	t.Helper()
	l, err := c.Mutex("unrelated").TryAcquire(t.Context())
	if err != nil {
		return err
	}
	return l.Release(t.Context())
}
