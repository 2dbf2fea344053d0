package supervise

import "time"

// stopPolicy decides when to stop the command, based on the remaining validity of its lease.
type stopPolicy struct {
	grace     time.Duration // from SIGTERM to SIGKILL if the lease is expiring
	margin    time.Duration // from SIGKILL to expiry
	killAfter time.Duration // from SIGTERM to SIGKILL if the lease stays valid
	termAfter time.Duration // from acquisition to SIGTERM; 0: no limit
}

// newStopPolicy fits the grace period into the lease.
//
// Renewal runs every ttl/3, so about two thirds of the TTL remain when it first fails. Capping the grace period at
// ttl/3 gives the masters as long to recover as the command has to exit. The margin lets SIGKILL take effect on a busy
// machine.
func newStopPolicy(ttl, killAfter, maxHold time.Duration) stopPolicy {
	p := stopPolicy{
		grace:     min(killAfter, ttl/3),
		margin:    min(max(50*time.Millisecond, ttl/50), ttl/10),
		killAfter: killAfter,
	}
	if maxHold > 0 { // this deadline is known in advance, so the cap of ttl/3 does not apply
		p.margin = min(p.margin, maxHold/10)
		p.grace = min(p.grace, maxHold/3)
		p.termAfter = maxHold - p.margin - p.pollInterval() - min(killAfter, maxHold/2)
	}
	return p
}

// pollInterval is short enough that polling consumes at most half of the margin.
func (p stopPolicy) pollInterval() time.Duration { return min(p.margin/2, 100*time.Millisecond) }

// reachedMaxHold reports whether the command must stop in order to exit within the maximum hold.
func (p stopPolicy) reachedMaxHold(held time.Duration) bool {
	return p.termAfter > 0 && held >= p.termAfter
}

// action is a step in stopping the command.
type action int

const (
	actionNone action = iota
	actionTerminate
	actionKill
)

// nextAction returns the action that is due. sinceTerm is negative if SIGTERM has not been sent.
func (p stopPolicy) nextAction(validity, held, sinceTerm time.Duration) action {
	switch {
	case validity <= p.margin, sinceTerm >= p.killAfter:
		return actionKill
	case sinceTerm >= 0:
		return actionNone
	case validity <= p.margin+p.grace, p.reachedMaxHold(held):
		return actionTerminate
	default:
		return actionNone
	}
}
