package quorum

import (
	"slices"
	"testing"
	"time"
)

func TestWindowSize_Pause(t *testing.T) {
	const timeout = 500 * time.Millisecond
	const fast, slow, late = time.Millisecond, 300 * time.Millisecond, time.Second
	for _, tt := range []struct {
		name       string
		roundTrips []time.Duration
		inflight   int
		hasWaiters bool
		want       time.Duration
	}{
		// Other clients may be the cause, so the pause must not build up and outlast their overload.
		{"slow replies", slices.Repeat([]time.Duration{slow}, 100), 1, true, 200 * time.Millisecond},
		{"within half of the timeout", []time.Duration{timeout / 2, timeout / 2}, 1, true, 0},
		{"slow replies to a lone caller", []time.Duration{slow, slow, slow}, 1, false, 0},
		{"late replies to a lone caller", []time.Duration{late, late}, 1, false, 3 * time.Second},
		{"slow logins", []time.Duration{late, fast, late}, 1, true, 0},
		{"the size can still shrink", []time.Duration{late, late}, 2, true, 0},
		{"at its limit", []time.Duration{late, time.Minute}, 1, true, maxPauseTimeouts * timeout},
		{"recovered", []time.Duration{late, late, late, fast, fast}, 1, true, 0},
	} {
		s := newWindowSize()
		for _, roundTrip := range append([]time.Duration{fast}, tt.roundTrips...) {
			s.observe(sample{roundTrip, timeout, time.Hour, tt.inflight}, tt.hasWaiters)
		}
		if s.pause != tt.want {
			t.Errorf("%s: a pause of %v, want %v", tt.name, s.pause, tt.want)
		}
	}
}

// Otherwise a client with few callers would get a second place, and bypass its pause.
func TestWindowSize_StaysAtOneDuringPause(t *testing.T) {
	s := newWindowSize()
	for _, roundTrip := range []time.Duration{time.Millisecond, time.Minute, time.Minute} {
		s.observe(sample{roundTrip, time.Second, time.Hour, 1}, false)
	}
	s.advance(time.Now())
	if s.size != 1 {
		t.Errorf("the size is %d", s.size)
	}
}

func TestWindowSize_Growth(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		name            string
		base, roundTrip time.Duration
		size, want      int // before and after four round trips
	}{
		// If a large window grew faster, it would take the capacity that a small one needs to recover from a spike.
		{"small, halfway to the target", ms, 60 * ms, 1, 5},
		{"large, halfway to the target", ms, 60 * ms, 32, 36},
		// Another acquire from each of many clients can fill a master, and their round trips show that only later.
		{"near the target", ms, 95 * ms, 1, 2},
		{"at the target", ms, ms + maxQueueDelay, 1, 1},
		{"distant nodes without a queue", 300 * ms, 300 * ms, 1, 16},
		{"at its limit", ms, ms, maxInflight - 1, maxInflight},
	} {
		s := newWindowSize()
		s.size, s.previousMin = tt.size, tt.base
		for range 4 {
			for range s.size {
				s.observe(sample{tt.roundTrip, time.Second, time.Hour, s.size}, true)
			}
		}
		if s.size != tt.want {
			t.Errorf("%s: the size is %d, want %d", tt.name, s.size, tt.want)
		}
	}
}

// After a spike, the average stays above the target for some replies. They must not delay the growth that follows.
func TestWindowSize_GrowsOnceHeadroomReturns(t *testing.T) {
	s := windowSize{size: 1}
	s.grow(2*maxQueueDelay, -maxQueueDelay)
	s.grow(0, maxQueueDelay)
	if s.size != 2 {
		t.Errorf("the size is %d, want 2", s.size)
	}
}
