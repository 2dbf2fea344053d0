package admission

import "time"

// roundTrips tells a lasting delay from a stall. A stall lengthens all round trips in flight, but only one of two that
// do not overlap.
type roundTrips struct {
	latest time.Duration

	previous, sample time.Duration // sample began after previous had ended
	sampledAt        time.Time     // when sample ended
}

// observe records a round trip that has just ended.
func (r *roundTrips) observe(roundTrip time.Duration, now time.Time) {
	r.latest = roundTrip
	if began := now.Add(-roundTrip); !began.Before(r.sampledAt) {
		r.previous, r.sample, r.sampledAt = r.sample, roundTrip, now
	}
}

// lasting returns the delay that both the latest round trip and an earlier one have shown.
func (r *roundTrips) lasting() time.Duration { return min(r.latest, r.previous) }
