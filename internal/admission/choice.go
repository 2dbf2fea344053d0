package admission

import "time"

// lateRoundTrips is the time that a caller needs if the round trip varies, or its operation takes a second round.
const lateRoundTrips = 2

// choice is what a window does with its queue when a place is free.
type choice uint8

const (
	admitFirst choice = iota
	admitLast
	refuseFirst
)

// queueState is what the choice depends on.
type queueState struct {
	left        time.Duration // until the first caller gives up
	isLimited   bool          // left is known or predicted
	hasDeadline bool          // left is known

	latest, lasting time.Duration // see roundTrips
	isMeasured      bool          // the latest round trip has ended during the first caller's wait

	areFailing  bool // callers have recently given up, or were answered too late
	mayOvertake bool // the last caller would pass nobody of its own FIFO lock (I8)
}

// choose admits callers in order, unless the first is about to give up and would probably waste its place. Then the
// last one gets it (adaptive LIFO).
func choose(s queueState) choice {
	switch {
	case !s.isLate():
		return admitFirst
	case s.areFailing && s.isHopeless():
		return refuseFirst
	case s.mayOvertake:
		return admitLast
	default:
		return admitFirst
	}
}

// isLate reports whether the first caller may give up before its answer. An outdated round trip does not count, or no
// caller might be left to measure a shorter one.
func (s queueState) isLate() bool {
	canTell := s.isLimited && s.isMeasured
	return canTell && s.left < lateRoundTrips*s.latest
}

// isHopeless reports whether the first caller may be refused. That is final, so it takes a real deadline and a lasting
// delay. A caller that cannot be overtaken is refused sooner, as those behind it would all become late too.
func (s queueState) isHopeless() bool {
	needed := s.lasting
	if !s.mayOvertake {
		needed *= lateRoundTrips
	}
	return s.hasDeadline && s.left < needed
}
