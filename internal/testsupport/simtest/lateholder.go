package simtest

import (
	"errors"
	"slices"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/redlock"
)

// reconnectSlack is how long after a restart a holder may be cut off, and still reclaim within the grace period. The rest
// of that period is for a heartbeat, a login and the reclaim.
const reconnectSlack = 300 * ms

// planLateHolders cuts clients off across the restarts of one or two masters. The callers are few and their TTLs long, so
// that a lease outlasts the cut, and one rival may be the only one to have had the lock meanwhile.
func (g *generator) planLateHolders(p *Plan) {
	p.Reclaim, p.Nodes = true, 1+g.IntN(2)
	p.Rates = []float64{g.rate(), g.rate()}[:p.Nodes]
	for range 3 + g.IntN(2) {
		c := Client{Rate: g.rate(), Latency: g.upTo(ms), Offset: g.upTo(900*ms) - 450*ms, Callers: make([]Caller, 1)}
		for range 3 + g.IntN(3) {
			c.Callers[0] = append(c.Callers[0], g.slowTask())
		}
		p.Clients = append(p.Clients, c)
	}
	at := node.GracePeriod
	for range 1 + g.IntN(3) {
		at += g.upTo(4 * time.Second)
		restart := g.addRestart(p, at)
		for client := range p.Clients {
			if g.oneIn(2) {
				g.addCut(p, client, restart)
			}
		}
		at += restart.For
	}
}

// slowTask returns a task that holds its lock for up to a few seconds, mostly without any call.
func (g *generator) slowTask() Task {
	task := Task{
		After: g.upTo(2 * time.Second), Lock: g.lock(), TTL: g.uniqueTTL(4*time.Second + g.upTo(4*time.Second).Truncate(ms)),
		Extend: g.oneIn(2), Do: g.oneIn(2), Actions: []Action{{After: g.upTo(4 * time.Second)}},
	}
	if g.oneIn(2) {
		task.Wait = 10*ms + g.upTo(2*time.Second)
	}
	if g.oneIn(4) {
		task.Actions = append(task.Actions, Action{After: g.upTo(300 * ms), Kind: []ActionKind{Verify, Downgrade}[g.IntN(2)]})
	}
	return task
}

// addCut cuts a client off from some of the masters, from before a restart until some time after it.
func (g *generator) addCut(p *Plan, client int, restart Fault) {
	before, after := g.upTo(200*ms), g.upTo([]time.Duration{reconnectSlack, 4 * time.Second}[g.IntN(2)])
	cut := Fault{At: restart.At - before, For: before + restart.For + after, Kind: Cut, Client: client}
	for _, cut.Node = range g.Perm(p.Nodes)[:1+g.IntN(p.Nodes)] {
		p.Faults = append(p.Faults, cut)
	}
}

// isLate reports whether the holder may have missed the grace period of a master that has restarted since its call: the
// exception for a holder that is cut off. The caller holds mu.
func (h *History) isLate(a *acquisition) bool {
	return h.plan.Reclaim && slices.ContainsFunc(h.plan.Faults, func(restart Fault) bool {
		up := restart.At + restart.For
		return restart.Kind <= Wipe && a.called <= restart.At && up <= h.now() &&
			slices.ContainsFunc(h.plan.Faults, func(f Fault) bool {
				return f.Kind == Cut && f.At < up+node.GracePeriod && f.affects(max(f.At, up+reconnectSlack), a.client, restart.Node)
			})
	})
}

// recordRival marks the late holders beside which a has got its lock. The caller holds mu.
func (h *History) recordRival(a *acquisition) {
	for _, o := range h.acquisitions {
		if o == a || !o.isHeld() || !o.lock.sharesKeys(a.lock) || !h.isLate(o) {
			continue
		}
		o.unprotected = true // a permit may exceed the limit without having the same index
		if o.lock.excludes(a.lock) || o.sharesPermit(a) {
			o.rival = a
		}
	}
}

// recordAnswer records that a master's reply to a release has reached the holder.
func (h *History) recordAnswer(holder string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if a := h.byHolder[holder]; a != nil && a.lease != nil && a.lease.Holder() == holder {
		a.answered = true
	}
}

// checkTold checks what a holder knows once its release has returned err: it has been told of any rival if a master has
// answered, and of no loss if it has reached every new process in time. The caller holds mu.
func (h *History) checkTold(a *acquisition, err error) {
	switch told := errors.Is(err, redlock.ErrLeaseLost); {
	case !h.plan.Reclaim, errors.Is(err, redlock.ErrClosed):
	case !told && a.rival != nil && a.answered && !h.restartedSince(a.rival.called):
		h.violatef("hidden rival: %v has had %v, and the release of %v returns %v", a.rival, a.rival.lock, a, err)
	case told && h.now() < a.expires && !h.mayLoseToRestart(a):
		h.violatef("false loss: %v has reached the masters in time, and its release of %v returns %v", a, a.lock, err)
	}
}

// restartedSince reports whether a master has restarted since the given time, and so may lack a rival's token: the limit
// "A reclaim can hide an earlier loss". The caller holds mu.
func (h *History) restartedSince(since time.Duration) bool {
	return slices.ContainsFunc(h.plan.Faults, func(f Fault) bool { return f.Kind <= Wipe && since <= f.At && f.At <= h.now() })
}

// mayLoseToRestart reports whether the holder was late, or is the rival of one that has reclaimed the lock after a second
// restart: the same limit. The caller holds mu.
func (h *History) mayLoseToRestart(a *acquisition) bool {
	return h.isLate(a) || h.restartedSince(a.called) && slices.ContainsFunc(h.acquisitions, func(o *acquisition) bool {
		return o.rival != nil && o.lock.sharesKeys(a.lock) && (o.ended == 0 || o.ended > a.granted)
	})
}
