package simtest

import (
	"errors"
	"slices"
	"time"

	"github.com/redquorum/locks/redlock"
)

// simultaneousTries makes a plan in which every client tries once for the same lock at the same moment, as cron jobs
// do, while any minority of the masters fails.
func (d *dice) simultaneousTries(p *Plan) {
	lock := d.lock()
	lock.Permits = min(lock.Permits, 1) // crowd covers conflicts over slots
	for i := range 2 + d.IntN(1<<d.IntN(5)) {
		try := Visit{After: d.upTo(ms), Lock: lock, TTL: 5*time.Second + time.Duration(i)*ms, Do: d.odds(2), Acts: []Act{{After: time.Second}}}
		p.Clients = append(p.Clients, Client{Rate: d.rate(), Far: d.upTo(ms), Callers: []Caller{{try}}})
	}
	for _, i := range d.Perm(p.Nodes)[:d.IntN(p.Nodes-p.quorum()+1)] {
		p.Faults = append(p.Faults, Fault{For: 3 * time.Second, Kind: []FaultKind{Stop, Freeze, Cut, Slow}[d.IntN(4)], Node: i, Client: -1})
	}
}

// checkGranted checks that one of the callers got the lock, which is free at the start (I9). The guarantee assumes a
// healthy quorum, and callers that neither give up early nor close their client.
func (h *History) checkGranted() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.stays) == 0 || h.plan.Loss > 0 {
		return
	}
	if !slices.ContainsFunc(h.stays, func(s *stay) bool {
		gaveUp := s.limited || errors.Is(s.err, redlock.ErrClosed)
		return s.granted != 0 || gaveUp || !h.plan.fine(s.client, s.called, s.gave)
	}) {
		h.wrong("I9: all %d callers were refused a free lock; the first: %v", len(h.stays), h.stays[0].err)
	}
}
