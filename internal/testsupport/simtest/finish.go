package simtest

import (
	"slices"
	"strings"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// settling is how long it takes after the last mishap until nothing is under way. By then, late messages have arrived,
// and withdrawals that failed were repeated.
const settling = latest + 10*patience

// finish waits until faults and mishaps have ended, and checks that nothing is left (I5). First it checks the leases
// that were given up. Then it closes all clients and checks everything.
func (w *world) finish() {
	w.calm.Store(true)
	end := w.now()
	for _, f := range w.plan.Faults {
		if f.Kind != Kill {
			end = max(end, f.At+f.For)
		}
	}
	time.Sleep(end - w.now())
	if w.plan.Guard {
		w.checkBystander()
	}
	time.Sleep(end - w.now() + settling)
	w.checkGone()
	for _, c := range w.clients {
		_ = c.Close()
	}
	time.Sleep(max(w.plan.longest(-1), w.plan.largestMaxTTL()) + 2*node.TicketTTL)
	w.checkEmpty()
}

// checkGone checks that no master has anything of a lost attempt or of a lease that is over. Some cases do not count,
// as the lock simply expires. If a call comes later than its TTL, the mark of its withdrawal is gone. And if the master
// could not be reached after the TTL, nobody has withdrawn a late call. All of them break the assumption "Releases
// arrive".
func (h *History) checkGone() {
	h.mu.Lock()
	defer h.mu.Unlock()
	tooLate := map[string]bool{}
	for _, e := range h.events {
		if e.op != nil && e.way >= e.op.TTL && e.op.TTL > 0 {
			tooLate[e.op.Holder] = true
		}
	}
	for _, e := range h.events {
		if e.op == nil || e.vote.Verdict != node.Granted || e.op.Kind != node.Acquire && e.op.Kind != node.Repair {
			continue
		}
		s := h.byHolder[e.op.Holder]
		mine := s.lease != nil && s.lease.Holder() == e.op.Holder
		if mine && s.handover != nil && !h.releasesPredecessor(s.handover.to) {
			continue // a detached lock stays until it expires
		}
		if mine && (s.ended == 0 || s.ended > h.now()-slack) || tooLate[e.op.Holder] || h.plan.ends(e.at-e.way+e.op.TTL, e.client, e.node, Stop, Wipe, Freeze, Cut, Pause, Kill) > 0 {
			continue
		}
		if slices.ContainsFunc(h.wipes, func(w wipe) bool { return w.node == e.node && e.at-e.way <= w.at && w.at <= e.at }) {
			continue // the master lost the tombstone while the call was in flight
		}
		if c := h.plan.Clients[e.client]; c.Closes > 0 && (h.plan.Loss > 0 || len(h.plan.Faults) > 0 || c.Hurry > 0) {
			continue // what it could not withdraw in time expires
		}
		if h.net.stands(e.node, s.lock, e.op.Holder) {
			h.wrong("I5: n%d has %v for %s of %v, who is gone", e.node+1, s.lock, e.op.Holder, s)
		}
	}
}

// checkEmpty checks that masters have only fencing counters and the record of the restart guard.
func (h *History) checkEmpty() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, m := range h.net.masters {
		for _, key := range m.Keys() {
			if !strings.Contains(key, ":redlock:fence") && !strings.HasPrefix(key, node.RecordKey("lock")) {
				h.wrong("I5: %v is left on %v", key, m)
			}
		}
	}
}
