package locktest

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/redlock"
)

// Validity returns the validity of a lease with TTL d at the start of its round.
func Validity(d time.Duration) time.Duration { return drift.Validity(d, 0, 0.01) }

// Noop is a critical section that does nothing.
func Noop(context.Context) error { return nil }

// Acquire acquires l with the test's context, or fails the test.
func Acquire(t testing.TB, l redlock.Locker) *redlock.Lease {
	t.Helper()
	lease, err := l.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return lease
}

// Release releases l, or fails the test.
func Release(t testing.TB, l *redlock.Lease) {
	t.Helper()
	if err := l.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// Excluded lists errors that must not match.
type Excluded []error

// Not makes [WantErr] reject an error that matches any of errs.
func Not(errs ...error) Excluded { return errs }

// WantErr fails the test unless err matches want and nothing that is excluded. A nil want requires success.
func WantErr(t testing.TB, err, want error, excluded ...Excluded) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("error %v, want %v", err, want)
	}
	for _, n := range slices.Concat(excluded...) {
		if errors.Is(err, n) {
			t.Fatalf("error %v must not match %v", err, n)
		}
	}
}

// WantEnded checks that validity, deadline and context all show that l has ended. A nil cause matches any.
func WantEnded(t testing.TB, l *redlock.Lease, cause error) {
	t.Helper()
	if v := l.Validity(); v != 0 {
		t.Errorf("ended lease has validity %v", v)
	}
	if u := l.Until(); u.After(time.Now()) {
		t.Errorf("ended lease has its deadline in %v", time.Until(u))
	}
	select {
	case <-l.Context().Done():
		if c := context.Cause(l.Context()); cause != nil && !errors.Is(c, cause) {
			t.Errorf("cause %v, want %v", c, cause)
		}
	default:
		t.Error("ended lease has a live context")
	}
}

// WantHeld checks that l is held with exactly the given validity.
func WantHeld(t testing.TB, l *redlock.Lease, validity time.Duration) {
	t.Helper()
	if v := l.Validity(); v != validity {
		t.Errorf("validity %v, want %v", v, validity)
	}
	if u := time.Until(l.Until()); u != validity {
		t.Errorf("deadline in %v, want %v", u, validity)
	}
	if err := l.Context().Err(); err != nil {
		t.Errorf("held lease has a done context: %v", err)
	}
}

// WantTry checks the result of TryAcquire, and releases the lock.
func WantTry(t *testing.T, lock redlock.Locker, want error) {
	t.Helper()
	l, err := lock.TryAcquire(t.Context())
	WantErr(t, err, want)
	if err == nil {
		Release(t, l)
	}
}

// WantExclusive checks at every interval that rival cannot acquire the mutex of l, until l expires.
func WantExclusive(t *testing.T, l *redlock.Lease, rival *Client, interval time.Duration) {
	t.Helper()
	for ; l.Validity() > 0; time.Sleep(interval) {
		if second, err := rival.Mutex(l.Name()).TryAcquire(t.Context()); err == nil && l.Validity() > 0 {
			t.Fatalf("two holders, for %v and %v", l.Validity(), second.Validity())
		}
	}
}

// TryUnrelated acquires and releases an uncontended lock.
func TryUnrelated(t *testing.T, c *Client) error {
	t.Helper()
	l, err := c.Mutex("unrelated").TryAcquire(t.Context())
	if err != nil {
		return err
	}
	return l.Release(t.Context())
}
