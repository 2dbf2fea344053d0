package quorum

import (
	"math"
	"time"
)

const (
	// A window that nobody waits for has restingWindow places, or more for distant nodes: all at restingRoundTrip.
	restingWindow    = 2
	restingRoundTrip = 80 * time.Millisecond
	// The bounds of the time that acquires may add to a round trip by queuing on the nodes. The lower one keeps jitter
	// from shrinking the window of callers that have little time.
	minQueueDelay = 25 * time.Millisecond
	maxQueueDelay = 125 * time.Millisecond
	// maxPauseTimeouts bounds the pause, in node timeouts.
	maxPauseTimeouts = 8
	// minPeriod is the least time for which measurements are remembered.
	minPeriod = time.Second

	forever = time.Duration(math.MaxInt64)
)

// windowSize decides how many acquires may be in flight, as TCP's congestion control does. It grows until the round trip
// exceeds a target, and is then halved.
//
// The target is the base round trip plus an allowance. The base is the minimum of the recent round trips, so that it
// follows a lasting rise in latency. Halving keeps it from following the queue on the nodes too: it then stays at half
// of the target, which therefore at most doubles.
//
// If there are many clients, even one acquire from each overloads the nodes. The size then stays at 1, and a pause
// between acquires takes over its role.
type windowSize struct {
	size    int
	growth  float64       // the fraction of a place that size has yet to gain
	pause   time.Duration // for which a place stays taken after its acquire
	wasSlow bool          // the last round trip exceeded the target
	average time.Duration // of the last few round trips
	fastest time.Duration // of all round trips

	periodEnd    time.Time
	periodMin    time.Duration // the fastest round trip of this period
	previousMin  time.Duration // that of the last period that had one
	peak         int           // the most in flight during this period
	wasExhausted bool          // a caller had to wait during this period
}

func newWindowSize() windowSize {
	return windowSize{size: maxInflight, fastest: forever, periodMin: forever, previousMin: forever}
}

// sample is the measurement of one acquire.
type sample struct {
	roundTrip time.Duration // until a majority had voted, even if its caller had given up
	timeout   time.Duration
	budget    time.Duration // how long its caller was prepared to wait in all
	inflight  int           // at that time
}

// observe adapts the size to a measurement. It grows only if callers are waiting.
func (s *windowSize) observe(m sample, hasWaiters bool) {
	capped := min(m.roundTrip, m.timeout)
	s.periodMin, s.fastest = min(s.periodMin, capped), min(s.fastest, capped)
	s.average += (capped - s.average) / 8
	base := min(s.periodMin, s.previousMin, m.timeout)
	target := base + min(maxQueueDelay, (m.timeout-base)/4, max(minQueueDelay, (m.budget-base)/4))
	switch {
	case m.roundTrip > target:
		fitting := int(time.Duration(m.inflight) * target / m.roundTrip) // so many would meet the target
		s.shrink(fitting / 2)
		// A single slow acquire may have waited for a login, and a lone caller needs no pause unless it times out.
		if m.inflight == 1 && s.wasSlow && (hasWaiters || m.roundTrip > m.timeout) {
			s.pause = pauseAfter(m)
		}
	case s.pause > 0: // a third above the rate that would meet the target, so that the pause ends
		interval := float64(s.pause+m.roundTrip) * float64(m.roundTrip) / float64(target)
		s.pause = max(0, time.Duration(interval)*3/4-m.roundTrip)
	case hasWaiters:
		roundTrip := max(m.roundTrip, s.average) // under a CPU limit, some replies come at once
		s.grow(roundTrip-base, target-roundTrip)
	}
	s.wasSlow = m.roundTrip > target
}

// pauseAfter returns the pause that a slow acquire calls for. There is none up to half of the timeout, as the larger
// windows of other clients cause such round trips too, and a pause would leave the nodes to them.
func pauseAfter(m sample) time.Duration {
	return min(4*max(0, m.roundTrip-m.timeout/2), maxPauseTimeouts*m.timeout)
}

// grow adds headroom/queueDelay places per round trip, and at most one per reply. A place accounts for at most its
// client's share of queueDelay, so the headroom suffices even if all clients grow at once. The increase is additive,
// which lets a small window catch up with the large ones of other clients.
func (s *windowSize) grow(queueDelay, headroom time.Duration) {
	perRoundTrip := float64(headroom) / float64(max(queueDelay, 1))
	s.growth = max(0, s.growth+min(perRoundTrip/float64(s.size), 1))
	if s.growth >= 1 {
		s.growth--
		s.size = min(s.size+1, maxInflight)
	}
}

func (s *windowSize) shrink(size int) { s.size = max(1, min(s.size, size)) }

// advance starts a new period if one is due. If the window was large enough, it gets a size that suits the load: unused
// places would let a spike through, and too few would delay a burst.
func (s *windowSize) advance(now time.Time) {
	if now.Before(s.periodEnd) {
		return
	}
	if now.Sub(s.periodEnd) > minPeriod { // the client was idle
		s.peak, s.wasExhausted = 0, false
	}
	if !s.wasExhausted && s.pause == 0 && s.fastest != forever {
		distant := int(min(s.fastest, restingRoundTrip) * maxInflight / restingRoundTrip)
		s.size = min(max(restingWindow, distant, 2*s.peak), maxInflight)
	}
	if s.periodMin != forever {
		s.previousMin, s.periodMin = s.periodMin, forever
	}
	s.peak, s.wasExhausted = 0, false
	s.periodEnd = now.Add(max(minPeriod, 4*s.average)) // long enough for the size to grow and be halved
}
