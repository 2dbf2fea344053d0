package admission

import "time"

// samplesPerRoundTrip spaces the samples further apart than the answers after a stall. With fewer, an overload would
// be noticed later, and take longer to clear.
const samplesPerRoundTrip = 4

// roundTrips tells a lasting delay from a stall. A stall lengthens all round trips in flight, but they end together, so
// only one of them becomes a sample.
type roundTrips struct {
	latest time.Duration

	previous, sample time.Duration
	sampledAt        time.Time // when sample ended
}

// observe records a round trip that has just ended.
func (r *roundTrips) observe(roundTrip time.Duration, now time.Time) {
	r.latest = roundTrip
	if now.Sub(r.sampledAt) >= roundTrip/samplesPerRoundTrip {
		r.previous, r.sample, r.sampledAt = r.sample, roundTrip, now
	}
}

// lasting returns the delay that both the latest round trip and an earlier one have shown.
func (r *roundTrips) lasting() time.Duration { return min(r.latest, r.previous) }
