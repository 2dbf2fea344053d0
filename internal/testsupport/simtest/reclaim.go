package simtest

import (
	"time"

	"github.com/redquorum/locks/internal/node"
)

// These are as in package redisnode.
const (
	heartbeatsPerCheck = 5        // that an idle link takes to notice a restart
	redialInterval     = 200 * ms // after a failed login
)

// planReclaims restarts one or two masters under clients with default settings. Every holder reaches the new process
// within its grace period, so no check makes an exception for these restarts.
func (g *generator) planReclaims(p *Plan) {
	p.Reclaim, p.Nodes = true, 1+g.IntN(2)
	p.Rates, g.longTTLs = []float64{g.rate(), g.rate()}[:p.Nodes], true
	for range 2 + g.IntN(4) {
		c := g.client()
		c.Offset = g.upTo(900*ms) - 450*ms
		for _, tasks := range c.Callers {
			for i := range tasks {
				tasks[i].MinHold, tasks[i].Force = 0, false // reclaims cover neither
			}
		}
		p.Clients = append(p.Clients, c)
	}
	at := node.GracePeriod
	for range 1 + g.IntN(4) {
		at += g.upTo(2 * time.Second)
		at += g.addRestart(p, at).For
	}
}

// addRestart restarts some of the masters together, mostly without their locks.
func (g *generator) addRestart(p *Plan, at time.Duration) Fault {
	f := Fault{At: at, For: 100*ms + g.upTo(500*ms), Kind: Wipe, Partial: g.oneIn(3)}
	if g.oneIn(5) {
		f.Kind = Stop
	}
	for _, f.Node = range g.Perm(p.Nodes)[:1+g.IntN(p.Nodes)] {
		p.Faults = append(p.Faults, f)
	}
	return f
}

// awaitsRedial reports whether the link still takes its master for unreachable, although a cut has just ended. The caller
// holds mu.
func (l *link) awaitsRedial() bool {
	return l.watcher != nil && l.broken && l.net.plan.faultEnd(l.net.now()-redialInterval, l.client, l.node, Cut) > 0
}

// Reconnect implements [node.Reconnector].
func (l *link) Reconnect() { l.setBroken(false) }

// Watch implements [node.Watchable].
func (l *link) Watch(w node.Watcher) { l.watcher = w }

// Heartbeat implements [node.Watchable].
func (l *link) Heartbeat() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.checkedAt) < heartbeatsPerCheck*100*ms {
		return
	}
	l.checkedAt = time.Now()
	if !l.busy && (l.watcher.NeedsLogin() || l.runID != l.conn.RunID()) {
		l.runID = ""
	}
	if !l.busy && l.sendErr() == nil && l.runID == "" {
		l.startBatch()
	}
}

// takeCalls returns the calls of the batch: a login if the watcher needs one, or else its calls and the queued ones.
// Half of the connections to a former process are not closed, so that only a failed call reveals the restart.
func (b *batch) takeCalls() (calls []sentCall) {
	if b.watcher == nil {
		return b.takeQueued()
	}
	b.mu.Lock()
	first, runID := b.first, b.runID
	b.first = nil
	b.mu.Unlock()
	if len(first) == 0 && (runID == "" || runID != b.conn.RunID() && b.pick(13, 2) == 0) {
		op := b.watcher.LoginOp()
		return []sentCall{{&node.Call{Op: op, To: b.link}, op}}
	}
	b.process = runID
	for _, c := range first {
		calls = append(calls, sentCall{c, c.Op})
	}
	var held []queuedCall
	for _, c := range b.takeQueued() {
		if b.watcher.HoldsBack(c.op) {
			held = append(held, queuedCall{Call: c.call})
		} else {
			c.call.AllowRetry()
			calls = append(calls, c)
		}
	}
	b.failUnsent(held, node.ErrGracePeriod)
	return calls
}

// Reply implements [node.Receiver] for a login.
func (l *link) Reply(c *node.Call) {
	v, _ := c.Vote()
	if v.Server == nil {
		return
	}
	first := l.watcher.Connected(v.Server.Process)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.first, l.runID = first, v.Server.Process.RunID
}

// checkGracePeriod checks its length, and counts the master as unavailable for that long. The caller holds mu.
func (h *History) checkGracePeriod(master int, left time.Duration) {
	if left > node.GracePeriod {
		h.violatef("I10: the grace period of n%d lasts another %v", master+1, left)
	}
	if margin := 2 * h.plan.timeout(); left > 0 {
		h.plan.excused = append(h.plan.excused, Fault{At: max(0, h.now()-margin), For: left + 2*margin, Node: master})
	}
}
