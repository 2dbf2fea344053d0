package deadline_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/deadline"
	"github.com/redquorum/locks/internal/drift"
)

// suspendClock runs ahead of the runtime's timers by the time spent suspended.
type suspendClock struct{ suspended atomic.Int64 }

func (c *suspendClock) Now() drift.Instant {
	return drift.Instant{Wall: time.Now().Add(time.Duration(c.suspended.Load()))}
}

func (c *suspendClock) Since(start drift.Instant) time.Duration { return c.Now().Wall.Sub(start.Wall) }

// fixture has three entries, whose values are their indexes, due after 1, 2 and 3 seconds.
type fixture struct {
	*deadline.Scheduler[int]
	clock   suspendClock
	entries [3]deadline.Entry[int]
	fired   chan int
	ticks   atomic.Int64
}

func newFixture() *fixture {
	f := &fixture{fired: make(chan int, 3)}
	f.Scheduler = deadline.New(&f.clock, func(i int) {
		f.Remove(&f.entries[i])
		f.fired <- i
	}, func() { f.ticks.Add(1) })
	for i := range f.entries {
		f.entries[i].Value = i
		f.Add(&f.entries[i], f.clock.Now(), time.Now().Add(time.Duration(i+1)*time.Second))
	}
	return f
}

func (f *fixture) expect(t *testing.T, want int, after time.Duration) {
	t.Helper()
	start := time.Now()
	if got := <-f.fired; got != want || time.Since(start) != after {
		t.Errorf("entry %d fired after %v, want %d after %v", got, time.Since(start), want, after)
	}
}

func TestScheduler_MoveAndRemove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture()
		f.Remove(&f.entries[0])
		f.Move(&f.entries[0], time.Now()) // must not schedule it again
		f.Move(&f.entries[2], time.Now().Add(time.Millisecond))
		f.expect(t, 2, time.Millisecond)
		f.expect(t, 1, 2*time.Second-time.Millisecond)
	})
}

func TestScheduler_FiresAllAfterSuspend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture()
		f.clock.suspended.Store(int64(time.Hour))
		f.expect(t, 0, 100*time.Millisecond)
		f.expect(t, 1, 0)
		f.expect(t, 2, 0)
		if got := f.LastStall(); got < time.Hour {
			t.Errorf("LastStall() = %v, want at least 1h", got)
		}
	})
}

func TestScheduler_DetectsShortSuspend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture()
		f.clock.suspended.Store(int64(time.Millisecond))
		f.expect(t, 0, 100*time.Millisecond)
	})
}

func TestScheduler_CloseRejectsOnlyNewEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture()
		if got := f.Close(); !slices.Equal(got, []int{0, 1, 2}) {
			t.Errorf("Close() = %v, want all values", got)
		}
		if f.Add(new(deadline.Entry[int]), f.clock.Now(), time.Now()) {
			t.Fatal("Add succeeded after Close")
		}
		for i := range f.entries {
			f.expect(t, i, time.Second)
		}
	})
}

func TestScheduler_TicksOnlyWithEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture()
		time.Sleep(time.Minute)
		if got := f.ticks.Load(); got != 30 {
			t.Errorf("%d ticks for entries that lasted 3 s, want 30", got)
		}
	})
}
