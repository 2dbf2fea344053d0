package fakelock_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/redlock"
)

// recorder is a testing.TB that records failures instead of reporting them.
type recorder struct {
	testing.TB // nil; only the methods below are called

	mu       sync.Mutex
	failed   bool
	log      []string
	cleanups []func()
}

// record runs test as package testing does, with its cleanups.
func record(test func(r *recorder)) *recorder {
	r := &recorder{}
	done := make(chan struct{})
	go func() { // Fatal calls runtime.Goexit
		defer close(done)
		defer r.runCleanups()
		test(r)
	}()
	<-done
	return r
}

func (r *recorder) runCleanups() {
	for len(r.cleanups) > 0 {
		last := len(r.cleanups) - 1
		f := r.cleanups[last]
		r.cleanups = r.cleanups[:last]
		f()
	}
}

func (r *recorder) Context() context.Context { return context.Background() }
func (r *recorder) Helper()                  {}
func (r *recorder) Cleanup(f func())         { r.cleanups = append(r.cleanups, f) }

func (r *recorder) Failed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failed
}

func (r *recorder) addMessage(text string, failed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.log = append(r.log, text)
	r.failed = r.failed || failed
}

func (r *recorder) Logf(format string, args ...any) {
	r.addMessage(fmt.Sprintf(format, args...), false)
}
func (r *recorder) Error(args ...any) { r.addMessage(fmt.Sprint(args...), true) }
func (r *recorder) Errorf(format string, args ...any) {
	r.addMessage(fmt.Sprintf(format, args...), true)
}

func (r *recorder) Fatal(args ...any) {
	r.Error(args...)
	runtime.Goexit()
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.Errorf(format, args...)
	runtime.Goexit()
}

// wantFailed checks that the test failed with exactly one message, which contains all parts.
func (r *recorder) wantFailed(t *testing.T, parts ...string) {
	t.Helper()
	if !r.Failed() || len(r.log) != 1 {
		t.Errorf("failed: %v, with %q; want one message with %q", r.Failed(), r.log, parts)
		return
	}
	for _, part := range parts {
		if !strings.Contains(r.log[0], part) {
			t.Errorf("failed with %q, which lacks %q", r.log[0], part)
		}
	}
}

// wantPassed checks that the test passed without logging.
func (r *recorder) wantPassed(t *testing.T) {
	t.Helper()
	if r.Failed() || len(r.log) > 0 {
		t.Errorf("failed: %v, with %q", r.Failed(), r.log)
	}
}

// tryAcquire acquires l, or fails the test and returns nil.
func tryAcquire(t testing.TB, l redlock.Locker) *redlock.Lease {
	t.Helper()
	lease, err := l.TryAcquire(context.Background())
	if err != nil {
		t.Error(err)
	}
	return lease
}

func release(t testing.TB, l *redlock.Lease) {
	t.Helper()
	if l == nil {
		return // the test has failed
	}
	if err := l.Release(context.Background()); err != nil {
		t.Error(err)
	}
}

// wantHeld checks that TryAcquire fails because of contention.
func wantHeld(t testing.TB, l redlock.Locker) {
	t.Helper()
	_, err := l.TryAcquire(context.Background())
	if !errors.Is(err, redlock.ErrNotAcquired) || errors.Is(err, redlock.ErrNoQuorum) {
		t.Errorf("error %v, want %v", err, redlock.ErrNotAcquired)
	}
}

// wantFree checks that l can be acquired and released.
func wantFree(t testing.TB, l redlock.Locker) {
	t.Helper()
	release(t, tryAcquire(t, l))
}

// wantLost checks that l ended with ErrLeaseLost.
func wantLost(t testing.TB, l *redlock.Lease) {
	t.Helper()
	if cause := context.Cause(l.Context()); !errors.Is(cause, redlock.ErrLeaseLost) || l.Validity() != 0 {
		t.Errorf("the lease of %q: cause %v, validity %v", l.Name(), cause, l.Validity())
	}
}

// elapsed returns how long f takes.
func elapsed(f func()) time.Duration {
	start := time.Now()
	f()
	return time.Since(start)
}
