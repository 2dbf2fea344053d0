package main

import "time"

// stopPolicy says when the command must end. This depends on what is left of its lease.
type stopPolicy struct {
	grace     time.Duration // from TERM to KILL, if the lease is running out
	margin    time.Duration // from KILL to the end of the lease
	killAfter time.Duration // from TERM to KILL, if the lease goes on
	termAfter time.Duration // TERM when the lock was held for this long; 0: no limit
}

// newStopPolicy fits the time between TERM and KILL into the lease.
//
// Extensions begin every ttl/3, so about ttl·2/3 is left when the first of them fails. TERM comes when ttl/3 is left.
// So the masters have as much time to come back as the command has to end. The margin is for the time from the decision
// to kill until the command is gone: on a busy machine that may take a while.
func newStopPolicy(ttl, killAfter, maxHold time.Duration) stopPolicy {
	p := stopPolicy{
		grace:     min(killAfter, ttl/3),
		margin:    min(max(50*time.Millisecond, ttl/50), ttl/10),
		killAfter: killAfter,
	}
	if maxHold > 0 { // the end is known from the start, so the command can have all of killAfter
		p.margin = min(p.margin, maxHold/10)
		p.grace = min(p.grace, maxHold/3)
		p.termAfter = maxHold - p.margin - p.pollInterval() - min(killAfter, maxHold/2)
	}
	return p
}

// pollInterval is the time between two looks at the lease. It is so short that KILL uses up half of its margin at most.
func (p stopPolicy) pollInterval() time.Duration { return min(p.margin/2, 100*time.Millisecond) }

// action is what has to happen to the command.
type action int

const (
	actionNone      action = iota
	actionTerminate        // TERM
	actionKill
)

// nextAction decides what to do. left is what is left of the lease, held is how long the command has had the lock, and asked
// is how long ago it got TERM, or negative if it has not.
func (p stopPolicy) nextAction(validity, held, sinceTerm time.Duration) action {
	switch {
	case validity <= p.margin, sinceTerm >= p.killAfter:
		return actionKill
	case sinceTerm >= 0:
		return actionNone
	case validity <= p.margin+p.grace, p.termAfter > 0 && held >= p.termAfter:
		return actionTerminate
	default:
		return actionNone
	}
}
