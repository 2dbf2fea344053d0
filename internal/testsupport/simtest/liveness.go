package simtest

import (
	"slices"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

// recordTicket tracks when a waiter's queue position is settled on a majority. The caller holds mu.
func (h *History) recordTicket(master int, op *node.Op, v node.Vote) {
	if op.Kind == node.Acquire {
		h.byWaiter[op.Ticket.Waiter] = h.byTTL[op.TTL]
	}
	a := h.byWaiter[op.Ticket.Waiter]
	if a == nil || op.Kind != node.Enqueue || !op.Ticket.Settled || v.Verdict != node.Granted {
		return
	}
	a.settledOn[master] = true
	masters := 0
	for _, settled := range a.settledOn {
		if settled {
			masters++
		}
	}
	if a.settled == 0 && masters >= h.plan.quorumOf(a.client) {
		a.settled = h.now()
	}
}

// recordLateTicket tracks a ticket that arrived after its timeout. If its waiter has left by then, it is orphaned and
// may block the master until it expires. The caller holds mu.
func (h *History) recordLateTicket(master int, op *node.Op) {
	a := h.byWaiter[op.Ticket.Waiter]
	if a == nil || a.isWaiting() || op.Kind == node.Dequeue {
		return
	}
	h.orphanExpiry[master] = h.now() + node.TicketTTL
	hasExpired := func(expiry time.Duration) bool { return expiry <= h.now() }
	for client := range h.plan.Clients {
		if !quorum.Majority(h.orphanExpiry[:h.plan.nodesOf(client)], hasExpired) {
			h.orphansBlockedQuorum = true
		}
	}
}

// queuedBehind reports whether a was called after the queue position of o was settled.
func (a *acquisition) queuedBehind(o *acquisition) bool {
	return o.settled != 0 && o.settled < a.called
}

// checkOrder checks that the grant of a FIFO lock did not overtake an earlier waiter (I8). The caller holds mu.
func (h *History) checkOrder(a *acquisition) {
	if !a.lock.isFIFO() || h.plan.Loss > 0 {
		return
	}
	taken, ahead := 0, 0
	for _, o := range h.acquisitions {
		switch {
		case !o.lock.sharesKeys(a.lock) || !o.lock.isFIFO():
		case o.queuedBehind(a) && o.lock.Permits > a.lock.Permits:
			// Its limit may have room for both (I2), and either call may return first.
		case o.isHeld() && !h.isLate(o): // a late holder may have lost its permit in the restart
			taken++
		case o.isWaiting() && a.queuedBehind(o) && h.plan.keptQuorum(o.client, o.called-h.plan.timeout(), h.now()):
			ahead++
			if o.lock.excludes(a.lock) {
				h.violatef("I8: %v has %v, and %v waits for %v since before", a, a.lock, o, o.lock)
			}
		}
	}
	if a.lock.Kind == node.Semaphore && ahead > 0 && taken+ahead > a.lock.Permits && !h.majorityMiscounts(a) {
		h.violatef("I8: %v has one of %v, %d have one, and %d wait since before", a, a.lock, taken, ahead)
	}
}

// checkProgress checks liveness: the caller did not wait long for a lock that was free and reachable. The caller holds
// mu.
func (h *History) checkProgress(a *acquisition) {
	if h.plan.Cost > 0 { // I9 excepts overload
		return
	}
	outage, bound := h.outageUntil(), h.idleBound()
	if h.plan.Loss > heavyLoss {
		outage = max(outage, h.lostQuorum[a.client])
	}
	if outage > 0 {
		bound = max(bound, maxBackoff)
	}
	if idle := h.now() - max(a.called, h.busyUntil(a), outage); idle > bound {
		h.violatef("liveness: %v waited for %v, which was free for %v", a, a.lock, idle)
	}
}

// heavyLoss is the rate of batch faults above which attempts can fail repeatedly, as in an outage.
const heavyLoss = 0.05

// A route is the path from a client to a master.
type route struct{ client, master int }

// recordFailedBatch records when the failures within one attempt leave a client without the healthy quorum that I9
// requires. Since faults are random, any number of consecutive attempts can fail that way.
func (h *History) recordFailedBatch(l *link) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p, now := h.plan, h.now()
	h.failedAt[route{l.client, l.node}] = now
	healthy := 0
	for i := range p.nodesOf(l.client) {
		at, failed := h.failedAt[route{l.client, i}]
		if p.isAvailable(l.client, i, now) && (!failed || now-at > 2*p.timeout()) {
			healthy++
		}
	}
	if healthy < p.quorumOf(l.client) {
		h.lostQuorum[l.client] = now
	}
}

// busyUntil returns the last time at which others held any part of the requested lock. The caller holds mu.
func (h *History) busyUntil(a *acquisition) (until time.Duration) {
	if a.isReader() {
		return h.writersUntil(a)
	}
	var holds []*acquisition
	for _, o := range h.acquisitions {
		if o != a && o.granted != 0 && (o.lock.sharesKeys(a.lock) || o.lock.Kind == node.Mutex && a.lock.Kind == node.Mutex) {
			holds = append(holds, o) // includes disjoint groups, since a waiter for both may be ahead
		}
	}
	permits := 1
	if a.lock.Kind == node.Semaphore {
		permits = a.lock.Permits
		for _, o := range h.acquisitions { // a waiter with a smaller limit keeps those behind it waiting too
			if o.lock.sharesKeys(a.lock) && (o.isWaiting() || max(o.granted, o.refused) >= a.called) {
				permits = min(permits, o.lock.Permits)
			}
		}
	}
	now := h.now()
	for _, at := range holds {
		end := at.heldUntil(now)
		taken := 0
		for _, o := range holds {
			if o.granted < end && end <= o.heldUntil(now) {
				taken++
			}
		}
		if taken >= permits {
			until = max(until, end)
		}
	}
	return until
}

// heldUntil returns the last time, up to now, at which the acquisition may have blocked others.
func (a *acquisition) heldUntil(now time.Duration) time.Duration {
	if a.free == 0 || a.free > now {
		return now
	}
	return a.free
}

// writersUntil returns the last time at which a holding or waiting writer blocked the reader. The caller holds mu.
func (h *History) writersUntil(a *acquisition) (until time.Duration) {
	for _, o := range h.acquisitions {
		switch {
		case o.isReader() || !o.lock.sharesKeys(a.lock):
		case o.isWaiting():
			return h.now()
		case o.refused != 0:
			until = max(until, o.refused)
		default:
			until = max(until, o.heldUntil(h.now()))
		}
	}
	return until
}

// outageUntil returns the last time at which some client lacked a quorum, or a lock that it could not release may have
// remained. The caller holds mu.
func (h *History) outageUntil() (until time.Duration) {
	now := h.now()
	for i := range h.plan.Clients {
		since, reaches := h.plan.quorumSince(i, now)
		if !reaches {
			return now
		}
		if since > 0 {
			until = max(until, min(now, since+h.plan.longestTTL(i)))
		}
		// Unreleased locks remain until they expire.
		if c := h.plan.Clients[i]; c.CloseAt > 0 && c.CloseAt < now && (h.plan.Loss > 0 || h.closeTimedOut[i]) {
			until = max(until, min(now, c.CloseAt+h.plan.longestTTL(i)))
		}
	}
	return until
}

// idleBound returns how long a lock may stay free while it has waiters. That is normally a few message delays; a poll
// interval if wake-ups can be missed; and, after a fault, the lifetime of an orphaned ticket.
func (h *History) idleBound() time.Duration {
	lossy, faulty := h.plan.Loss > 0, slices.ContainsFunc(h.plan.Faults, func(f Fault) bool { return f.At < h.now() })
	troubled := lossy || faulty
	switch {
	case h.plan.Clients[0].Latency > 500*ms: // planHighLatency: the acquire, the raise and their confirmations
		return time.Duration(2+h.plan.Nodes) * h.plan.timeout()
	case h.plan.Loss > heavyLoss:
		return maxBackoff
	case lossy != faulty && h.plan.toleratesFailure() && !h.orphansBlockedQuorum:
		return 2300 * time.Millisecond
	case troubled:
		return node.TicketTTL + maxDelay
	case h.plan.needsPolling():
		return time.Second
	case h.plan.Nodes%2 == 0 || h.plan.changesMembership(): // a reservation on half of the masters has to expire first
		return node.ReservationTTL + 80*time.Millisecond + 3*h.plan.Jitter
	default:
		return 80*time.Millisecond + 3*h.plan.Jitter
	}
}

// needsPolling reports whether some waiter may not be woken when its lock becomes available.
func (p *Plan) needsPolling() bool {
	var first Lock
	for _, c := range p.Clients {
		for _, task := range slices.Concat(c.Callers...) {
			if len(task.Lock.Names) > 1 || task.Lock.Permits > 0 && first.Permits > 0 && task.Lock.Permits != first.Permits {
				return true
			}
			if task.Lock.Permits > 0 {
				first = task.Lock
			}
		}
		if c.NoPubSub || len(c.Callers) > 2 { // bursts take longer
			return true
		}
	}
	return false
}
