package simtest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
)

// clockSyncDelay is how long after a restart a host's clock is synchronized.
const clockSyncDelay = 300 * time.Millisecond

const defaultNodeTimeout = 50 * time.Millisecond

var (
	errStopped = errors.New("connection refused")
	errReset   = errors.New("connection reset")
	errTimeout = errors.New("no answer within the node timeout")
	errClosed  = errors.New("the client is closed")
)

// A network owns the masters and injects their faults.
type network struct {
	plan    *Plan
	start   time.Time
	masters []*memnode.Master
	history *History
}

func newNetwork(p *Plan, history *History) *network {
	n := &network{plan: p, start: history.start, history: history}
	for i := range p.Nodes {
		m := memnode.NewMaster(fmt.Sprintf("n%d", i+1))
		m.ClockRate(p.Rates[i])
		if len(p.Offsets) > 0 {
			m.ClockStep(p.Offsets[i])
		}
		if p.Deployed {
			deploy(m)
		}
		n.masters = append(n.masters, m)
	}
	for _, f := range p.Faults {
		if f.Kind == Stop || f.Kind == Wipe {
			time.AfterFunc(f.At, func() { n.kill(f) })
			time.AfterFunc(f.At+f.For, func() { n.restart(f) })
		}
	}
	return n
}

// deploy lifts the quarantine of a new master, as the first client would.
func deploy(m *memnode.Master) {
	check := node.Op{Kind: node.Check, Guard: node.NewRestartGuard("lock", time.Second)}
	check.Expected = m.Run(&check).Restart.Record
	m.Run(&check)
}

// deliverVote completes a call and records whether a release missed its master.
func (n *network) deliverVote(c *node.Call, v node.Vote) {
	if c.Op.Kind == node.Release && v.Verdict == node.Unknown {
		n.history.missedRelease.Store(c.Op.Holder, true)
	}
	c.Answer(v)
}

func (n *network) now() time.Duration { return time.Since(n.start) }

// kill applies a Stop or Wipe fault. Subscribers notice when the master stops.
func (n *network) kill(f Fault) {
	if !f.Flush {
		n.masters[f.Node].Stop()
	}
	if f.Kind != Wipe {
		return
	}
	if m := n.masters[f.Node]; f.Partial {
		for _, key := range m.Keys() {
			if key != node.RecordKey("lock") {
				m.Evict(key)
			}
		}
	} else {
		m.Wipe()
	}
	n.history.recordWipe(f.Node)
}

func (n *network) restart(f Fault) {
	if until := n.plan.faultEnd(n.now(), -1, f.Node, Stop, Wipe); until == 0 {
		n.masters[f.Node].Start()
	}
	if f.Behind > 0 && n.history.anyVoted.Load() { // new masters vote at once, so an earlier step would violate the assumption "No clock jumps"
		n.masters[f.Node].ClockStep(-f.Behind)
		time.AfterFunc(clockSyncDelay, func() {
			n.masters[f.Node].ClockStep(f.Behind)
			n.history.recordWipe(f.Node) // the step expires the locks granted since the restart
		})
	}
}

// hasLease reports whether master i stores the lease, even if the master is down.
func (n *network) hasLease(i int, l Lock, holder string) bool {
	op := node.Op{Kind: node.Verify, Primitive: l.Kind, Slot: -1, Holder: holder}
	for _, name := range l.Names {
		keys, _ := node.NewKeys("lock", name) // the client has validated the name
		op.Keys = append(op.Keys, keys.For(op.Primitive))
	}
	if op.Primitive == node.Reader { // verifying a writer as a reader would downgrade it
		op.Primitive = node.Writer
		if n.masters[i].Run(&op).Verdict == node.Granted {
			return true
		}
		op.Primitive = node.Reader
	}
	return n.masters[i].Run(&op).Verdict != node.Refused
}

// A link is one client's connection to one master. It keeps one batch in flight and sends all queued calls as the next.
// As in package redisnode, the outcome of an unanswered batch is unknown.
type link struct {
	net          *network
	client, node int
	conn         *memnode.Node
	clock        *clock // of the client

	mu      sync.Mutex
	queue   []queuedCall
	busy    bool
	batches uint64
	broken  bool // the last batch was not answered
	closed  bool
}

// String returns the master's name.
func (l *link) String() string { return l.conn.String() }

// Put queues the call, or fails it if the master is known to be unreachable.
func (l *link) Put(c *node.Call) {
	l.mu.Lock()
	cause := l.sendErr()
	if cause == nil {
		l.queue = append(l.queue, queuedCall{c, l.net.now()})
		if !l.busy {
			l.startBatch()
		}
	}
	l.mu.Unlock()
	if cause != nil {
		l.net.deliverVote(c, node.NotSent(cause))
	}
}

// sendErr returns the reason that the link cannot send, or nil. The caller holds mu.
func (l *link) sendErr() error {
	switch {
	case l.closed:
		return errClosed
	case l.net.plan.faultEnd(l.net.now(), l.client, l.node, Stop, Wipe) > 0:
		return errStopped
	case l.broken && l.net.plan.faultEnd(l.net.now(), l.client, l.node, Freeze, Cut) > 0:
		return errTimeout
	default:
		return nil
	}
}

// setBroken records whether the last batch failed. A broken link fails calls at once while the master is unreachable.
func (l *link) setBroken(broken bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.broken = broken
}

// startBatch schedules the next batch. The caller holds mu.
func (l *link) startBatch() {
	l.busy = true
	l.batches++
	b := &batch{link: l, seed: mix(l.net.plan.Seed, uint64(l.client), uint64(l.node), l.batches)}
	b.drawDelivery()
	time.AfterFunc(b.queued, b.send)
}

type queuedCall struct {
	*node.Call
	at time.Duration
}

// takeQueued drains the queue and marks the calls as sent. Simultaneous calls are sorted by owner, so that their order
// does not depend on goroutine scheduling.
func (l *link) takeQueued() (calls []sentCall) {
	l.mu.Lock()
	defer l.mu.Unlock()
	slices.SortStableFunc(l.queue, func(a, b queuedCall) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(ownerID(a.Op), ownerID(b.Op)))
	})
	for _, c := range l.queue {
		if op := c.Op; c.Send() {
			calls = append(calls, sentCall{c.Call, op})
		}
	}
	l.queue = l.queue[:0]
	return calls
}

func ownerID(op *node.Op) string {
	if op.Ticket != nil {
		return op.Ticket.Waiter
	}
	return op.Holder
}

// finishBatch starts the next batch, or fails the queued calls if the link cannot send.
func (l *link) finishBatch() {
	l.mu.Lock()
	cause := l.sendErr()
	var lost []queuedCall
	switch {
	case len(l.queue) == 0:
		l.busy = false
	case cause != nil:
		l.busy = false
		lost, l.queue = l.queue, nil
	default:
		l.startBatch()
	}
	l.mu.Unlock()
	l.failUnsent(lost, cause)
}

// failUnsent fails the calls, each at its own instant to keep the run deterministic.
func (l *link) failUnsent(calls []queuedCall, cause error) {
	if len(calls) > 0 {
		l.net.deliverVote(calls[0].Call, node.NotSent(cause))
		time.AfterFunc(time.Duration(len(calls)), func() { l.failUnsent(calls[1:], cause) })
	}
}

// Serve blocks until ctx is done, then closes the link and fails the queued calls.
func (l *link) Serve(ctx context.Context) error {
	<-ctx.Done()
	l.mu.Lock()
	l.closed = true
	lost := l.queue
	l.queue = nil
	l.mu.Unlock()
	l.failUnsent(lost, errClosed)
	return l.conn.Serve(ctx)
}
