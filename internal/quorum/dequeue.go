package quorum

import (
	"errors"
	"sync"
	"time"

	"github.com/redquorum/locks/internal/admission"
	"github.com/redquorum/locks/internal/await"
	"github.com/redquorum/locks/internal/node"
)

// Dequeue removes the request's ticket from every node. It does not wait.
func (e *Engine) Dequeue(req Request) {
	for i := range e.nodes {
		e.DequeueAt(i, req)
	}
}

// DequeueAt removes the request's ticket from node i. It does not wait.
func (e *Engine) DequeueAt(i int, req Request) {
	e.sendDequeue(i, &node.Op{Kind: node.Dequeue, Primitive: req.Primitive, Keys: req.Keys, Permits: req.Permits}, req.Ticket)
}

// removeTicket removes the claim's ticket, if it has one, from node i. It does not wait.
func (c *Claim) removeTicket(i int) {
	if c.req.Ticket != nil {
		c.engine.sendDequeue(i, c.newOp(node.Dequeue, 0), c.req.Ticket)
	}
}

// sendDequeue removes a ticket from node i as soon as its limit allows. It does not block. An abandoned ticket expires
// by itself, so Drain waits only for the dequeues in flight.
func (e *Engine) sendDequeue(i int, op *node.Op, ticket *node.Ticket) {
	op.Ticket = ticket
	d := &e.dequeues[i]
	if call := (&node.Call{Op: op, Node: i, To: firstDequeue{d}}); d.admit(call) {
		e.addInflight(1)
		e.nodes[i].Put(call)
	}
}

// firstDequeue receives the reply to the first try of a dequeue.
type firstDequeue struct{ *dequeuer }

// Reply implements [node.Receiver]. It repeats the dequeue if the node asks for that, as after it has lost its scripts.
// Otherwise the ticket would block other waiters until it expires.
func (d firstDequeue) Reply(c *node.Call) {
	if v, _ := c.Vote(); errors.Is(v.Err, node.ErrTryAgain) {
		d.engine.nodes[c.Node].Put(&node.Call{Op: c.Op, Node: c.Node, To: d.dequeuer})
		return
	}
	d.dequeuer.Reply(c)
}

// dequeuer bounds the dequeues in flight to one node.
type dequeuer struct {
	engine *Engine

	mu       sync.Mutex
	inflight int
	backlog  []pendingDequeue // oldest first
}

type pendingDequeue struct {
	call    *node.Call
	expires time.Time // when the ticket does
}

// admit reports whether call may be sent now. Otherwise it joins the backlog.
func (d *dequeuer) admit(call *node.Call) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.inflight == admission.MaxInflight {
		d.backlog = append(d.backlog, pendingDequeue{call, time.Now().Add(node.TicketTTL)})
		return false
	}
	d.inflight++
	return true
}

// Reply implements [node.Receiver]. Whatever the reply, the next dequeue takes its place.
func (d *dequeuer) Reply(c *node.Call) {
	if next := d.next(); next != nil {
		d.engine.nodes[c.Node].Put(next)
	} else {
		d.engine.EndOp()
	}
}

// next takes the oldest dequeue that is still needed from the backlog. If there is none, it frees a place.
func (d *dequeuer) next() *node.Call {
	d.mu.Lock()
	defer d.mu.Unlock()
	for len(d.backlog) > 0 && !await.IsClosed(d.engine.draining) {
		oldest := d.backlog[0]
		if d.backlog = d.backlog[1:]; time.Now().Before(oldest.expires) {
			return oldest.call
		}
	}
	d.backlog = nil
	d.inflight--
	return nil
}
