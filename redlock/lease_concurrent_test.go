package redlock_test

import (
	"context"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

// A busy holder is often preempted during a check. If it held the lease's mutex then, it would block the renewal of all
// leases of its client. This test runs in real time, because virtual time stops while a goroutine waits for a mutex.
func TestLease_ChecksNeedNoMutex(t *testing.T) {
	for name, source := range contextSources {
		t.Run(name, func(t *testing.T) {
			c := fakelock.New(t).Client()
			outer := locktest.Acquire(t, c.Mutex("outer", longTTL))
			defer locktest.Release(t, outer)
			source(outer.Context(), c, c.Mutex("a", longTTL, redlock.WithMaxHold(time.Hour)), func(ctx context.Context) error {
				l, _ := redlock.FromContext(ctx)
				defer locktest.Release(t, l)
				defer redlock.HoldMutex(outer)()
				defer redlock.HoldMutex(l)()
				for check, isCanceled := range locktest.ContextChecks {
					wantValidWithoutBlocking(t, check, func() bool { return !isCanceled(ctx) })
				}
				wantValidWithoutBlocking(t, "Validity", func() bool { return l.Validity() > 0 })
				wantValidWithoutBlocking(t, "Until", func() bool { return time.Until(l.Until()) > 0 })
				return nil
			})
		})
	}
}

func wantValidWithoutBlocking(t *testing.T, check string, isValid func() bool) {
	t.Helper()
	result := make(chan bool, 1)
	go func() { result <- isValid() }()
	redistest.Eventually(t, check+" returns", func() bool { return len(result) > 0 })
	if !<-result {
		t.Errorf("%s reports that the lease has ended", check)
	}
}

// interruptingClock calls a function between a measurement and its use.
type interruptingClock struct {
	locktest.FakeClock
	readings  atomic.Int64 // until the interruption
	interrupt func()
}

// interruptAt makes the nth measurement from now call f.
func (c *interruptingClock) interruptAt(n int64, f func()) {
	c.interrupt = f
	c.readings.Store(n)
}

func (c *interruptingClock) Since(start drift.Instant) time.Duration {
	elapsed := c.FakeClock.Since(start)
	if c.readings.Add(-1) == 0 {
		c.interrupt()
	}
	return elapsed
}

// The deadline passes at each point where an extension reads the clock, and another goroutine calls Validity just then.
func TestValidity_ZeroIsFinalDuringExtension(t *testing.T) {
	var expired, extended bool
	for reading, interrupted := int64(1), true; interrupted; reading++ {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			clock, result := new(interruptingClock), make(chan time.Duration, 1)
			l := locktest.Acquire(t, cl.ClientWithClock(clock).Mutex("a"))
			synctest.Wait()
			clock.Advance(locktest.Validity(ttl) - time.Nanosecond)
			clock.interruptAt(reading, func() {
				clock.Advance(time.Nanosecond)
				measured := make(chan struct{})
				clock.interruptAt(1, func() { close(measured) })
				go func() { result <- l.Validity() }()
				<-measured
			})
			err := l.Extend(t.Context(), ttl)
			synctest.Wait()
			clock.readings.Store(0)
			if interrupted = len(result) > 0; !interrupted {
				return
			}
			if during, after := <-result, l.Validity(); during == 0 && after > 0 {
				t.Errorf("reading %d: Validity returned 0, and then %v", reading, after)
			}
			expired, extended = expired || err != nil, extended || err == nil
		})
	}
	if !expired || !extended {
		t.Errorf("a lease expired: %t, a lease was extended: %t; want both", expired, extended)
	}
}

func TestValidity_IsZeroOnceContextIsCanceled(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		l, result := locktest.Acquire(t, cl.Client().Mutex("a")), make(chan time.Duration, 1)
		redlock.AfterCancel(l, func() {
			go func() { result <- l.Validity() }()
			for range 1000 { // Validity may wait for this function, so only give it the chance to return
				runtime.Gosched()
			}
		})
		locktest.Release(t, l)
		if left := <-result; left > 0 {
			t.Errorf("the context is canceled, but the lease is valid for %v", left)
		}
	})
}
