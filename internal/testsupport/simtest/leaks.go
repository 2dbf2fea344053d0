package simtest

import (
	"slices"
	"strings"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
)

// drainTime is how long late messages and retried releases can remain in flight after the last fault.
const drainTime = maxDelay + 10*defaultNodeTimeout

// rosterLifetime is how long a roster outlasts its newest card, with an hour to spare for a slow clock.
const rosterLifetime = 26 * time.Hour

// finish waits for all faults to end and checks that nothing leaks (I5): first the ended leases, then, after closing
// the clients, every key.
func (sim *simulation) finish() {
	sim.lossStopped.Store(true)
	end := sim.now()
	for _, f := range sim.plan.Faults {
		if f.Kind != Kill {
			end = max(end, f.At+f.For)
		}
	}
	time.Sleep(end - sim.now())
	if sim.plan.Guard {
		sim.checkBystander()
	}
	time.Sleep(end - sim.now() + drainTime)
	sim.checkReleased()
	for _, c := range sim.clients {
		_ = c.Close()
	}
	time.Sleep(max(sim.plan.longestTTL(-1), sim.plan.largestMaxTTL()) + 2*node.TicketTTL)
	if sim.plan.Roster {
		sim.checkEmpty(node.NewRestartGuard("lock", 0, 0).RosterKey())
		time.Sleep(rosterLifetime)
	}
	sim.checkEmpty()
}

// checkReleased checks that no master still stores a failed attempt or an ended lease.
//
// Locks that reach the limit "A missed release" are left to expire: a call delayed beyond its TTL outlives its
// tombstone, and a late call is not rolled back if the master is still unreachable after the TTL.
func (h *History) checkReleased() {
	h.mu.Lock()
	defer h.mu.Unlock()
	tooLate := map[string]bool{}
	for _, e := range h.events {
		if e.op != nil && e.transit >= e.op.TTL && e.op.TTL > 0 {
			tooLate[e.op.Holder] = true
		}
	}
	for _, e := range h.lastGrants() {
		a := h.byHolder[e.op.Holder]
		mine := a.lease != nil && a.lease.Holder() == e.op.Holder
		if mine && a.handover != nil && !h.releasesPredecessor(a.handover.to) {
			continue // a detached lock stays until it expires
		}
		if mine && (a.ended == 0 || a.ended > h.now()-expirySlack) || tooLate[e.op.Holder] ||
			h.plan.faultEnd(e.at-e.transit+e.op.TTL, e.client, e.node, Stop, Wipe, Freeze, Cut, Pause, Kill) > 0 {
			continue
		}
		if slices.ContainsFunc(h.wipes, func(w wipe) bool { return w.node == e.node && e.at-e.transit <= w.at && w.at <= e.at }) {
			continue // the master lost the tombstone while the call was in flight
		}
		if c := h.plan.Clients[e.client]; c.CloseAt > 0 && (h.plan.Loss > 0 || len(h.plan.Faults) > 0 || h.closeTimedOut[e.client]) {
			continue // I5 excepts locks that a closing client could not release in time
		}
		if h.net.hasLease(e.node, a.lock, e.op.Holder) && (!mine || !h.missedForceRelease(a, e.node)) {
			h.violatef("I5: n%d has %v for %s of %v, who is gone", e.node+1, a.lock, e.op.Holder, a)
		}
	}
}

// lastGrants returns the last granted acquire, repair or reclaim of each holder on each master. A lock that remains may stem
// from it, so its exemptions apply. The caller holds mu.
func (h *History) lastGrants() (grants []event) {
	seen := map[placement]bool{}
	for _, e := range slices.Backward(h.events) {
		if e.op == nil || e.vote.Verdict != node.Granted || !slices.Contains([]node.Kind{node.Acquire, node.Repair, node.Reclaim}, e.op.Kind) {
			continue
		}
		if key := (placement{e.node, e.op.Holder}); !seen[key] {
			seen[key], grants = true, append(grants, e)
		}
	}
	return grants
}

// checkEmpty checks that masters have only fencing counters, the keys of their restart state, and the given keys.
func (h *History) checkEmpty(except ...string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, m := range h.net.masters {
		for _, key := range m.Keys() {
			if !strings.Contains(key, ":redlock:fence") && !locktest.IsRestartKey(key) && !slices.Contains(except, key) {
				h.violatef("I5: %v is left on %v", key, m)
			}
		}
	}
}
