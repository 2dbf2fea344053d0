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

// planLateHolders cuts holders off across the restarts of one or two masters, while rivals come and go.
func (g *generator) planLateHolders(p *Plan) {
	p.Reclaim, p.Nodes = true, 1+g.IntN(2)
	p.Rates = []float64{g.rate(), g.rate()}[:p.Nodes]
	for client := range 3 + g.IntN(2) {
		p.Clients = append(p.Clients, Client{Rate: g.rate(), Latency: g.upTo(ms), Offset: g.upTo(900*ms) - 450*ms})
		g.addCaller(p, client, g.upTo(node.GracePeriod), g.upTo(10*ms)) // so that it knows the first process
	}
	at := 2 * node.GracePeriod
	for range 1 + g.IntN(3) {
		restart := g.addRestart(p, at)
		at += restart.For
		for _, client := range g.Perm(len(p.Clients))[:1+g.IntN(2)] {
			g.addLateHolder(p, client, restart)
		}
		for range 1 + g.IntN(4) {
			g.addCaller(p, g.IntN(len(p.Clients)), at+g.upTo(2*time.Second), g.upTo(time.Second))
		}
		at += g.upTo(10 * time.Second)
	}
	g.addSwitchover(p, at+5*time.Second)
}

// addSwitchover replaces some of the masters within a node timeout, and keeps their data. Just before that, they execute
// a release whose reply is lost, and another caller gets the lock. The release is thus repeated on the new process.
func (g *generator) addSwitchover(p *Plan, at time.Duration) {
	const hold, cut = 200 * ms, defaultNodeTimeout * 4 / 5
	clients := g.Perm(len(p.Clients))
	holder, successor := clients[0], clients[1]
	for _, client := range clients[:2] {
		g.addCaller(p, client, at-2*node.GracePeriod, ms) // so that it knows the former process
	}
	g.addCaller(p, holder, at-cut-hold, hold)
	g.addCaller(p, successor, at-g.upTo(cut), g.upTo(cut))
	for _, master := range g.Perm(p.Nodes)[:1+g.IntN(p.Nodes)] {
		p.Faults = append(p.Faults,
			Fault{At: at - cut, For: cut, Kind: Cut, OneWay: true, Client: holder, Node: master},
			Fault{At: at, For: g.upTo(5 * ms), Kind: Stop, Node: master})
	}
}

// addLateHolder makes a client take a lock before a restart, and cuts it off from some of the masters until after it. The
// holder mostly finishes about when the cut ends, so its release may precede or follow its reclaim, or get no answer.
func (g *generator) addLateHolder(p *Plan, client int, restart Fault) {
	cut := Fault{At: restart.At - g.upTo(100*ms), Kind: Cut, Client: client}
	end := restart.At + restart.For + g.upTo(reconnectSlack)
	if !g.oneIn(3) {
		end += node.GracePeriod + g.upTo(4*time.Second)
	}
	cut.For = end - cut.At
	for _, cut.Node = range g.Perm(p.Nodes)[:1+g.IntN(p.Nodes)] {
		p.Faults = append(p.Faults, cut)
	}
	called := cut.At - g.upTo(500*ms)
	hold := end - called + g.upTo(700*ms) - 100*ms
	if g.oneIn(4) {
		hold = g.upTo(2 * hold)
	}
	g.addCaller(p, client, called, hold)
}

// addCaller adds a caller that asks for a lock at the given time, and holds it for that long. Its TTL outlasts a cut.
func (g *generator) addCaller(p *Plan, client int, at, hold time.Duration) {
	task := Task{
		After: at, Lock: g.lock(), TTL: g.uniqueTTL(7*time.Second + g.upTo(4*time.Second).Truncate(ms)),
		Extend: g.oneIn(2), Do: g.oneIn(2), Actions: []Action{{After: hold}},
	}
	if g.oneIn(2) {
		task.Wait = 10*ms + g.upTo(2*time.Second)
	}
	if g.oneIn(4) {
		task.Actions = append(task.Actions, Action{After: g.upTo(100 * ms), Kind: []ActionKind{Verify, Downgrade}[g.IntN(2)]})
	}
	p.Clients[client].Callers = append(p.Clients[client].Callers, Caller{task})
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

// isQuestion reports whether op asks, for a late release, whether the reclaim would have been granted.
func isQuestion(op *node.Op) bool { return op.Kind == node.Reclaim && op.TTL == 0 }

// recordQuestion records that the holder's release has asked a question, which is open until it gets an answer.
func (h *History) recordQuestion(holder string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.byHolder[holder].openQuestions++
}

// recordReclaimVote records the vote on a reclaim or a question. A question that meets a tombstone stays open only if a
// reclaim was in doubt on that master, which obliges the release to leave one.
func (h *History) recordReclaimVote(c *node.Call, v node.Vote) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch at := (placement{c.Node, c.Op.Holder}); {
	case !isQuestion(c.Op):
		h.reclaimInDoubt[at] = h.reclaimInDoubt[at] || v.Delivery == node.InDoubt
	case v.Verdict == node.Unknown, v.Reason == node.Tombstoned && h.reclaimInDoubt[at]:
	default:
		h.byHolder[c.Op.Holder].openQuestions--
	}
}

// checkTold checks what a holder knows once its release has returned err: it has been told of any rival if a master has
// answered, and of no loss if it has reached every new process in time. The caller holds mu.
//
// A later restart can erase the rival's token: the limit "A reclaim can hide an earlier loss". A release must report a loss
// if its question stays open: it gets no vote, or only meets the tombstone that the release has left for a reclaim in doubt.
func (h *History) checkTold(a *acquisition, err error) {
	switch told := errors.Is(err, redlock.ErrLeaseLost); {
	case !h.plan.Reclaim, errors.Is(err, redlock.ErrClosed):
	case !told && a.rival != nil && a.answered && !h.faultSince(a.rival.called, Stop, Wipe):
		h.violatef("hidden rival: %v has had %v, and the release of %v returns %v", a.rival, a.rival.lock, a, err)
	case told && h.now() < a.expires && !h.mayLoseToRestart(a) && a.openQuestions == 0:
		h.violatef("false loss: %v has reached the masters in time, and its release of %v returns %v", a, a.lock, err)
	}
}

// faultSince reports whether a fault of one of the kinds has begun since the given time. The caller holds mu.
func (h *History) faultSince(since time.Duration, kinds ...FaultKind) bool {
	return slices.ContainsFunc(h.plan.Faults, func(f Fault) bool {
		return slices.Contains(kinds, f.Kind) && since <= f.At && f.At <= h.now()
	})
}

// mayLoseToRestart reports whether the holder was late, or is the rival of one that has reclaimed the lock after a second
// restart: the limit "A reclaim can hide an earlier loss". The caller holds mu.
func (h *History) mayLoseToRestart(a *acquisition) bool {
	return h.isLate(a) || h.faultSince(a.called, Stop, Wipe) && slices.ContainsFunc(h.acquisitions, func(o *acquisition) bool {
		return o.rival != nil && o.lock.sharesKeys(a.lock) && (o.ended == 0 || o.ended > a.granted)
	})
}
