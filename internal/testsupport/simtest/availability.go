package simtest

import (
	"errors"
	"slices"
	"time"

	"github.com/redquorum/locks/redlock"
)

// planSimultaneousTries makes every client try the same lock once at the same moment, as cron jobs do, while a minority
// of the masters fails.
func (g *generator) planSimultaneousTries(p *Plan) {
	lock := g.lock()
	lock.Permits = min(lock.Permits, 1) // planBurst covers slot conflicts
	for i := range 2 + g.IntN(1<<g.IntN(5)) {
		try := Task{
			After: g.upTo(ms), Lock: lock, TTL: 5*time.Second + time.Duration(i)*ms, Do: g.oneIn(2),
			Actions: []Action{{After: time.Second}},
		}
		p.Clients = append(p.Clients, Client{Rate: g.rate(), Latency: g.upTo(ms), Callers: []Caller{{try}}})
	}
	for _, i := range g.Perm(p.Nodes)[:g.IntN(p.Nodes-p.quorum()+1)] {
		p.Faults = append(p.Faults, Fault{
			For: 3 * time.Second, Kind: []FaultKind{Stop, Freeze, Cut, Slow}[g.IntN(4)], Node: i, Client: -1,
		})
	}
}

// checkGranted checks that one of the callers got the lock, which is free at the start (I9). The guarantee assumes a
// healthy quorum, and callers that neither give up early nor close their client.
func (h *History) checkGranted() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.acquisitions) == 0 || h.plan.Loss > 0 {
		return
	}
	if !slices.ContainsFunc(h.acquisitions, func(a *acquisition) bool {
		gaveUp := a.hasDeadline || errors.Is(a.err, redlock.ErrClosed)
		return a.granted != 0 || gaveUp || !h.plan.keptQuorum(a.client, a.called, a.refused) || h.timedOutOnSlowMaster(a)
	}) {
		h.violatef("I9: all %d callers were refused a free lock; the first: %v", len(h.acquisitions), h.acquisitions[0].err)
	}
}

// timedOutOnSlowMaster reports whether the last attempt of a would have won with the votes of slow masters, and kept its
// grants until they timed out: the limit "Latency". Its competitors can run out of retries meanwhile. The caller holds
// mu.
func (h *History) timedOutOnSlowMaster(a *acquisition) bool {
	e, ok := errors.AsType[*redlock.Error](a.err)
	if !ok || !errors.Is(e, redlock.ErrUndecided) {
		return false
	}
	granted, late := 0, 0
	for i, v := range e.Votes {
		switch {
		case v.Vote == redlock.VoteGranted:
			granted++
		case errors.Is(v.Err, errTimeout) && h.plan.faultEnd(a.refused, a.client, i, Slow) > 0:
			late++
		}
	}
	quorum := h.plan.quorumOf(a.client)
	return granted < quorum && granted+late >= quorum
}
