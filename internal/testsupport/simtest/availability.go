package simtest

import (
	"errors"
	"slices"
	"time"

	"github.com/redquorum/locks/internal/quorum"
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
		return a.granted != 0 || gaveUp || !h.plan.keptQuorum(a.client, a.called, a.refused) || h.neededSlowMaster(a)
	}) {
		h.violatef("I9: all %d callers were refused a free lock; the first: %v", len(h.acquisitions), h.acquisitions[0].err)
	}
}

// neededSlowMaster reports whether the last attempt of a would have won with the votes of slow masters, which timed out,
// or were not awaited after an earlier timeout: the limit "Latency". While one caller waits for such a master, it keeps
// its grants, and its competitors can run out of retries. The caller holds mu.
func (h *History) neededSlowMaster(a *acquisition) bool {
	e, ok := errors.AsType[*redlock.Error](a.err)
	if !ok || !errors.Is(e, redlock.ErrUndecided) {
		return false
	}
	granted, late := 0, 0
	for i, v := range e.Votes {
		switch {
		case v.Vote == redlock.VoteGranted:
			granted++
		case (errors.Is(v.Err, errTimeout) || errors.Is(v.Err, quorum.ErrUnresponsive)) && h.plan.faultEnd(a.refused, a.client, i, Slow) > 0:
			late++
		}
	}
	needed := h.plan.quorumOf(a.client)
	return granted < needed && granted+late >= needed
}
