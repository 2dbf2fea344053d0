package admission

import "time"

const (
	// The renewals in flight. More than the maximum would overflow the nodes' send queues.
	minRenewals, initialRenewals, maxRenewals = 4, 64, 2048
	// renewalMargin is how much longer than the last renewal the next one is assumed to take.
	renewalMargin = 3
)

// RenewalLimit bounds the renewals in flight to what the nodes answer within a target time. If they cannot keep up, the
// surplus must wait in the client: time on a node counts against a lease, and a slow round must even be repeated.
//
// It is not safe for concurrent use.
type RenewalLimit struct {
	size   int
	needed time.Duration
}

// NewRenewalLimit returns the limit for nodes that have not been measured.
func NewRenewalLimit() *RenewalLimit { return &RenewalLimit{size: initialRenewals} }

// Size returns how many renewals may be in flight.
func (l *RenewalLimit) Size() int { return l.size }

// Needed returns the validity that a lease needs for its renewal to come in time. It is 0 until a renewal has exceeded
// its target.
func (l *RenewalLimit) Needed() time.Duration { return l.needed }

// Observe adapts the limit to a successful renewal, which was the last of inflight when it began.
func (l *RenewalLimit) Observe(inflight int, took, target time.Duration) {
	fitting := min(minRenewals+int(time.Duration(inflight)*target/max(took, 1)), maxRenewals)
	if took > target {
		l.size, l.needed = min(l.size, fitting), renewalMargin*took
	} else {
		l.size, l.needed = max(l.size, fitting), min(l.needed, renewalMargin*took)
	}
}

// ObserveOutage lifts the limit, because every lease must learn of an outage before it expires.
func (l *RenewalLimit) ObserveOutage() { l.size = maxRenewals }
