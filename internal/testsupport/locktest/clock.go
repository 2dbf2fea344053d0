package locktest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/drift"
)

// A FakeClock can jump forward to simulate a host suspend.
type FakeClock struct {
	mu     sync.Mutex
	offset time.Duration
}

// Advance moves the clock forward by d without firing timers.
func (c *FakeClock) Advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.offset += d
}

// Now implements [drift.Clock].
func (c *FakeClock) Now() drift.Instant {
	c.mu.Lock()
	defer c.mu.Unlock()
	return drift.Instant{Wall: time.Now().Add(c.offset)}
}

// Since implements [drift.Clock].
func (c *FakeClock) Since(start drift.Instant) time.Duration { return c.Now().Wall.Sub(start.Wall) }

// A SkewedClock runs at the correct rate with a constant offset.
type SkewedClock time.Duration

// Now implements [drift.Clock].
func (s SkewedClock) Now() drift.Instant {
	return drift.Instant{Wall: time.Now().Add(time.Duration(s))}
}

// Since implements [drift.Clock].
func (s SkewedClock) Since(start drift.Instant) time.Duration {
	return time.Now().Add(time.Duration(s)).Sub(start.Wall)
}

// Elapsed returns how long f took.
func Elapsed(f func()) time.Duration {
	start := time.Now()
	f()
	return time.Since(start)
}

// WantElapsed checks how long f takes, to the nanosecond.
func WantElapsed(t testing.TB, want time.Duration, f func()) {
	t.Helper()
	if got := Elapsed(f); got != want {
		t.Errorf("took %v, want %v", got, want)
	}
}

// Sleep waits for d or until ctx is done.
func Sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(drift.TimerDelay(d)):
	}
}
