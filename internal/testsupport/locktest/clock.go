package locktest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/drift"
)

// jumper is a clock that can be set forward, as by the suspend of a machine.
type FakeClock struct {
	mu     sync.Mutex
	offset time.Duration
}

func (c *FakeClock) Advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.offset += d
}

func (c *FakeClock) Now() drift.Instant {
	c.mu.Lock()
	defer c.mu.Unlock()
	return drift.Instant{Wall: time.Now().Add(c.offset)}
}

func (c *FakeClock) Since(start drift.Instant) time.Duration { return c.Now().Wall.Sub(start.Wall) }

// skewed is a clock that runs right and shows a time that is off.
type SkewedClock time.Duration

func (s SkewedClock) Now() drift.Instant {
	return drift.Instant{Wall: time.Now().Add(time.Duration(s))}
}

func (s SkewedClock) Since(start drift.Instant) time.Duration {
	return time.Now().Add(time.Duration(s)).Sub(start.Wall)
}

// took returns how long f took.
func Elapsed(f func()) time.Duration {
	start := time.Now()
	f()
	return time.Since(start)
}

// wantTook checks how long f takes, to the nanosecond.
func WantElapsed(t testing.TB, want time.Duration, f func()) {
	t.Helper()
	if got := Elapsed(f); got != want {
		t.Errorf("took %v, want %v", got, want)
	}
}

func Sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
