package simtest

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/redlock"
)

// maxTTL returns the client's WithMaxTTL.
func (p *Plan) maxTTL(client int) time.Duration {
	if d := p.Clients[client].MaxTTL; d > 0 {
		return d
	}
	return max(time.Second, p.longestTTL(-1))
}

// largestMaxTTL returns the largest WithMaxTTL of any client.
func (p *Plan) largestMaxTTL() (d time.Duration) {
	for i := range p.Clients {
		d = max(d, p.maxTTL(i))
	}
	return d
}

// quarantineBound returns the bound of I10.
func (p *Plan) quarantineBound() time.Duration { return 2*p.largestMaxTTL() + 5*time.Second }

// checkQuarantine checks the vote of a quarantined master against I10. If the quarantine is justified, the liveness
// checks treat the master as unavailable around this vote. The caller holds mu.
func (h *History) checkQuarantine(l *link, v node.Vote) {
	p, now := h.plan, h.now()
	if v.TTL > p.largestMaxTTL()+2*time.Second {
		h.violatef("I10: n%d does not vote for another %v, and WithMaxTTL is %v", l.node+1, v.TTL, p.largestMaxTTL())
	}
	restarted := slices.ContainsFunc(p.Faults, func(f Fault) bool { return f.Kind <= Wipe && f.Node == l.node && f.At <= now })
	if restarted || !h.hasVoted[l.node] && p.disturbsDeployment(now) {
		h.excuse(l.node)
	}
}

// quarantineID identifies an unresolved quarantine.
type quarantineID struct {
	master int
	since  time.Time
}

// A fallback is the wait that ends a quarantine which the other masters cannot resolve.
type fallback struct {
	length  time.Duration // the largest WithMaxTTL of the clients that found the quarantine before the wait had elapsed
	elapsed bool
}

// recordCheck records that a client has checked a master. The caller holds mu.
func (h *History) recordCheck(l *link, state *node.RestartState) {
	since, _ := state.Record.Quarantine()
	id := quarantineID{l.node, since}
	if f := h.fallbacks[id]; state.Record.Unresolved() && !f.elapsed {
		length := max(f.length, h.plan.maxTTL(l.client))
		h.fallbacks[id] = fallback{length, state.Age > length}
	}
}

// excuse counts a master as unavailable for the round that is in flight. The caller holds mu.
func (h *History) excuse(master int) {
	p, margin := h.plan, 2*h.plan.timeout()
	from, until := max(0, h.now()-margin), h.now()+margin
	for i := range p.excused {
		if f := &p.excused[i]; f.Node == master && f.At+f.For >= from {
			f.For = until - f.At
			return
		}
	}
	p.excused = append(p.excused, Fault{At: from, For: until - from, Node: master})
}

// checkBystander checks that every master grants an unrelated name within the bound of I10, once faults have ended. The
// bystander is the last client.
func (sim *simulation) checkBystander() {
	id := len(sim.clients) - 1
	lock := sim.clients[id].Mutex(bystanderName, redlock.WithTTL(sim.plan.maxTTL(id)))
	ctx, cancel := context.WithTimeout(context.Background(), sim.plan.quarantineBound())
	defer cancel()
	err := errors.New("a master is still quarantined")
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		nodes, _ := sim.clients[id].Health(ctx)
		if len(nodes) > 0 && !slices.ContainsFunc(nodes, func(n redlock.NodeHealth) bool { return !n.Votes() }) {
			_, err = lock.TryAcquire(context.Background())
			break
		}
	}
	if err != nil {
		sim.mu.Lock()
		defer sim.mu.Unlock()
		sim.violatef("I10: the bystander does not get its lock: %v", err)
	}
}

const bystanderName = "bystander"
