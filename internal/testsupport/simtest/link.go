package simtest

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
)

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

	// For a client that reclaims its locks.
	watcher   node.Watcher
	runID     string       // from the last login
	first     []*node.Call // what the watcher has returned for it, until that is sent
	checkedAt time.Time    // by a heartbeat
}

// String returns the master's name.
func (l *link) String() string { return l.conn.String() }

// Put queues the call, or fails it if the master is known to be unreachable.
func (l *link) Put(c *node.Call) {
	if isQuestion(c.Op) {
		l.net.history.recordQuestion(c.Op.Holder)
	}
	l.mu.Lock()
	cause := l.sendErr()
	if cause == nil && l.awaitsRedial() {
		cause = errTimeout
		c.AllowRetry()
	}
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
	if l.broken = broken; broken {
		l.runID = ""
	}
}

// startBatch schedules the next batch. The caller holds mu.
func (l *link) startBatch() {
	l.busy = true
	l.batches++
	b := &batch{link: l, seed: mix(l.net.plan.Seed, uint64(l.client), uint64(l.node), l.batches)}
	b.drawDelivery()
	time.AfterFunc(drift.TimerDelay(b.queued), b.send)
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
	case len(l.first) > 0:
		l.startBatch()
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
