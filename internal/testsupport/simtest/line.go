package simtest

import (
	"slices"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// lined notes what a master knows about a ticket. The caller holds mu.
func (h *History) lined(at int, op *node.Op, v node.Vote) {
	if op.Kind == node.Acquire {
		h.waiters[op.Ticket.Waiter] = h.byTTL[op.TTL]
	}
	s := h.waiters[op.Ticket.Waiter]
	if s == nil || op.Kind != node.Enqueue || !op.Ticket.Settled || v.Verdict != node.Granted {
		return
	}
	s.places[at] = true
	know := 0
	for _, does := range s.places {
		if does {
			know++
		}
	}
	if s.settled == 0 && know >= h.plan.quorumOf(s.client) {
		s.settled = h.now()
	}
}

// checkOrder checks that a lock that is granted in order did not pass over anybody who was there first and still waits
// (I8). The caller holds mu.
func (h *History) checkOrder(s *stay) {
	if !s.lock.ordered() || h.plan.Loss > 0 {
		return
	}
	taken, ahead := 0, 0
	for _, o := range h.stays {
		switch {
		case !o.lock.meets(s.lock) || !o.lock.ordered() || o.waits() && o.lock.Permits != s.lock.Permits: // not every slot is for both
		case o.holds():
			if o.lock.Permits <= s.lock.Permits { // otherwise it may have a slot that s cannot have
				taken++
			}
		case o.waits() && o.settled != 0 && o.settled < s.called && h.plan.fine(o.client, o.called-h.plan.timeout(), h.now()):
			ahead++
			if o.lock.excludes(s.lock) {
				h.wrong("I8: %v has %v, and %v waits for %v since before", s, s.lock, o, o.lock)
			}
		}
	}
	if s.lock.Kind == node.Semaphore && ahead > 0 && taken+ahead > s.lock.Permits {
		h.wrong("I8: %v has one of %v, %d have one, and %d wait since before", s, s.lock, taken, ahead)
	}
}

// checkProgress checks that the caller did not wait for long while the lock was free and nothing was in its way. The
// caller holds mu.
func (h *History) checkProgress(s *stay) {
	outage, bound := h.trouble(), h.bound()
	if outage > 0 {
		bound = max(bound, backOff)
	}
	if idle := h.now() - max(s.called, h.busy(s), outage); idle > bound {
		h.wrong("liveness: %v waited for %v, which was free for %v", s, s.lock, idle)
	}
}

// busy returns until when others held what s wants, or a part of it. The caller holds mu.
func (h *History) busy(s *stay) (until time.Duration) {
	if s.reads() {
		return h.writing(s)
	}
	var holds []*stay
	for _, o := range h.stays {
		if o != s && o.granted != 0 && (o.lock.meets(s.lock) || o.lock.Kind == node.Mutex && s.lock.Kind == node.Mutex) {
			holds = append(holds, o) // of other groups too, as somebody who waits for both may come first
		}
	}
	permits := 1
	if s.lock.Kind == node.Semaphore {
		permits = s.lock.Permits
	}
	now := h.now()
	for _, at := range holds {
		end := at.freed(now)
		taken := 0
		for _, o := range holds {
			if o.granted < end && end <= o.freed(now) {
				taken++
			}
		}
		if taken >= permits {
			until = max(until, end)
		}
	}
	return until
}

// freed returns until when s kept the lock from others, as far as we know.
func (s *stay) freed(now time.Duration) time.Duration {
	if s.free == 0 || s.free > now {
		return now
	}
	return s.free
}

// writing returns until when writers kept the reader out, because they had the lock or waited for it. The caller holds
// mu.
func (h *History) writing(s *stay) (until time.Duration) {
	for _, o := range h.stays {
		switch {
		case o.reads() || !o.lock.meets(s.lock):
		case o.waits():
			return h.now()
		case o.gave != 0:
			until = max(until, o.gave)
		default:
			until = max(until, o.freed(h.now()))
		}
	}
	return until
}

// trouble returns until when a client could not reach a majority, or may have left something that it could not
// withdraw. The caller holds mu.
func (h *History) trouble() (until time.Duration) {
	now := h.now()
	for i := range h.plan.Clients {
		since, reaches := h.plan.since(i, now)
		if !reaches {
			return now
		}
		if since > 0 {
			until = max(until, min(now, since+h.plan.longest(i)))
		}
		if c := h.plan.Clients[i]; c.Closes > 0 && c.Closes < now && (h.plan.Loss > 0 || c.Hurry > 0) { // what it could not release stays
			until = max(until, min(now, c.Closes+h.plan.longest(i)))
		}
	}
	return until
}

// bound returns how long a lock may be free while somebody waits for it. Usually this is the time of a few messages. If
// messages do not come, or callers want different things, it takes until a waiter looks again. After a mishap or a
// fault, it takes until a ticket has died that nobody removes.
func (h *History) bound() time.Duration {
	lossy, faulty := h.plan.Loss > 0, slices.ContainsFunc(h.plan.Faults, func(f Fault) bool { return f.At < h.now() })
	troubled := lossy || faulty
	switch {
	case h.plan.Clients[0].Far > 500*ms: // see distant: the acquire, the raise, and their confirmations
		return time.Duration(2+h.plan.Nodes) * h.plan.timeout()
	case h.plan.Loss > 0.05: // attempts fail in a row, as in an outage
		return backOff + node.TicketTTL
	case lossy != faulty && h.plan.Nodes > 2: // only a minority has a ticket that nobody removes
		return 2300 * time.Millisecond
	case troubled:
		return node.TicketTTL + latest
	case h.plan.looks():
		return time.Second
	case h.plan.Nodes%2 == 0 || h.plan.changesMembership(): // a reservation on half of the masters has to expire first
		return node.ReservationTTL + 80*time.Millisecond + 3*h.plan.Reach
	default:
		return 80*time.Millisecond + 3*h.plan.Reach
	}
}

// looks reports whether there are waiters that are not always woken when they could get the lock.
func (p *Plan) looks() bool {
	var first Lock
	for _, c := range p.Clients {
		for _, v := range slices.Concat(c.Callers...) {
			if len(v.Lock.Names) > 1 || v.Lock.Permits > 0 && first.Permits > 0 && v.Lock.Permits != first.Permits {
				return true
			}
			if v.Lock.Permits > 0 {
				first = v.Lock
			}
		}
		if c.Deaf || len(c.Callers) > 2 { // a crowd takes longer
			return true
		}
	}
	return false
}
