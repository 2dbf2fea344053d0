package simtest

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/redlock"
)

// checkAlone checks that nobody else has a valid lease that this one excludes (I1), and that no semaphore has more
// holders than permits (I2). The caller holds mu.
func (h *History) checkAlone(s *stay) {
	if !s.holds() || s.unprotected {
		return
	}
	holders, permits := 1, s.lock.Permits
	for _, o := range h.stays {
		if o.unprotected {
			continue
		}
		if o.rests && h.now() < o.granted+o.least*98/100 && o.lock.excludes(s.lock) {
			h.wrong("minimum hold: %v gets %v %v after %v, who wanted it taken for %v", s, s.lock, h.now()-o.granted, o, o.least)
		}
		if o == s || !o.holds() || !o.lock.meets(s.lock) {
			continue
		}
		if o.lock.excludes(s.lock) {
			h.wrong("I1: %v has %v, and so has %v for %v yet", s, s.lock, o, o.lease.Validity())
		}
		holders, permits = holders+1, max(permits, o.lock.Permits)
	}
	if s.lock.Kind == node.Semaphore && holders > permits {
		h.wrong("I2: %v is one of %d holders of %v", s, holders, s.lock)
	}
}

// checkToken checks that nobody else has the same token, and that the token is above earlier ones (I3). Earlier are
// those that were given out before this call, and those of earlier leases that this one excludes. The caller holds mu.
func (h *History) checkToken(s *stay) {
	for _, o := range h.stays {
		switch {
		case o == s || o.granted == 0 || !o.lock.sharesName(s.lock) || h.tokenMayFall(o):
		case o.token == s.token:
			h.wrong("I3: %v and %v have the token %d of %v", s, o, s.token, s.lock)
		case o.token > s.token && (o.granted < s.called || o.lock.excludes(s.lock)):
			h.wrong("I3: %v gets the token %d of %v, %v had %d before", s, s.token, s.lock, o, o.token)
		}
	}
}

// checkStands checks that a majority of the masters has the lease. This must be so when it is granted, and until its
// deadline, as nobody else may get the lock before (I4). The caller holds mu.
func (h *History) checkStands(s *stay) {
	if has := h.standing(s); has < h.plan.quorumOf(s.client) {
		h.wrong("I4: %v has %v, and %d of %d masters know", s, s.lock, has, h.plan.Nodes)
	}
}

// standing returns how many masters have the lease, or had it until they were wiped. For a semaphore, only the same
// slot counts. The caller holds mu.
func (h *History) standing(s *stay) (masters int) {
	forgot, by := 0, map[int]int{}
	for i := range h.plan.Nodes {
		switch {
		case h.forgot(i, s.called):
			forgot++
		case h.net.stands(i, s.lock, s.lease.Holder()):
			slot := 0
			if slots := h.slots[s.lease.Holder()]; slots != nil {
				slot = slots[i]
			}
			by[slot]++
			masters = max(masters, by[slot])
		}
	}
	return masters + forgot
}

// slotted notes which slot a master has given to a holder. The caller holds mu.
func (h *History) slotted(at int, op *node.Op, v node.Vote) {
	if h.slots[op.Holder] == nil {
		h.slots[op.Holder] = make([]int, h.plan.Nodes)
	}
	switch op.Kind {
	case node.Acquire:
		h.slots[op.Holder][at] = v.Slot
	case node.Repair:
		h.slots[op.Holder][at] = op.Slot
	default:
	}
}

// checkLoss checks that a lease did not end before its deadline, and that a majority of the masters still had it then.
// This does not apply to leases that were ended on purpose. If a master has forgotten its locks, a lease may end
// earlier. The caller holds mu.
func (h *History) checkLoss(s *stay, cause error) {
	switch {
	case s.forced:
	case strings.Contains(cause.Error(), "its time ran out"), strings.Contains(cause.Error(), "the maximum hold"):
		h.checkStands(s)
	case errors.Is(cause, redlock.ErrLeaseLost) && !slices.ContainsFunc(h.wipes, func(w wipe) bool { return w.at >= s.called }):
		h.wrong("I4: %v loses %v before its deadline, %d of %d masters have it: %v", s, s.lock, h.standing(s), h.plan.Nodes, cause)
	}
}

// forgot reports whether a master was wiped since then. The caller holds mu.
func (h *History) forgot(master int, since time.Duration) bool {
	for _, w := range h.wipes {
		if w.node == master && w.at >= since {
			return true
		}
	}
	return false
}

// checkClass checks that an error says why the caller did not get its lock (I7). The caller holds mu.
func (h *History) checkClass(s *stay, err error) {
	held, outage, closed := errors.Is(err, redlock.ErrNotAcquired), errors.Is(err, redlock.ErrNoQuorum), errors.Is(err, redlock.ErrClosed)
	switch {
	case !held && !outage && !closed || held && outage:
		h.wrong("I7: %v is told neither of contention nor of an outage, or of both: %v", s, err)
	case outage && h.plan.Loss == 0 && h.now()-s.called > 2*h.plan.timeout() && h.plan.fine(s.client, s.called-backOff, h.now()):
		h.wrong("I7: %v is told of an outage, and there was none: %v", s, err)
	case held && h.now()-s.called > 2*time.Second && h.plan.isolated(s.client, s.called-h.plan.timeout(), h.now()):
		h.wrong("I7: %v is told of contention in an outage: %v", s, err)
	}
}
