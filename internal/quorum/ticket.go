package quorum

import (
	"context"
	"slices"

	"github.com/redquorum/locks/internal/node"
)

// Enqueue stores or renews the request's ticket on every node. It returns once a majority has accepted it or no longer
// can. The result always has the votes; outstanding ones are unknown.
func (e *Engine) Enqueue(ctx context.Context, req Request) Result {
	share, ok := e.heartbeats.enter(ctx, &req)
	if !ok {
		return e.notAdmitted()
	}
	defer e.heartbeats.leave(share)
	op := &node.Op{Kind: node.Enqueue, Primitive: req.Primitive, Keys: req.Keys, Permits: req.Permits, Ticket: req.Ticket}
	r := e.startRound(op, nil)
	res := r.wait(ctx, req.Timeout)
	res.Votes = r.votes(ErrNotAwaited)
	return res
}

// seen returns t for an operation that follows one which has carried it. It returns nil if t is nil.
func seen(t *node.Ticket) *node.Ticket {
	if t == nil || !t.New {
		return t
	}
	again := *t
	again.New = false
	return &again
}

// maxRenewals is how many tickets one script renews, which keeps it below a millisecond.
const maxRenewals = 500

// RenewTickets sends heartbeats for one or more settled tickets, which must be sorted by number. It does not block.
// wait gives each script its own timeout, and returns the result of the first that fails, or of the last.
func (e *Engine) RenewTickets(req Request, tickets []*node.Ticket) (wait func() Result) {
	var rounds []*round
	for batch := range slices.Chunk(tickets, max(1, maxRenewals/len(req.Keys))) {
		op := &node.Op{Kind: node.Renew, Primitive: req.Primitive, Keys: req.Keys, Permits: req.Permits, Tickets: batch}
		rounds = append(rounds, e.startRound(op, nil))
	}
	return func() (res Result) {
		for _, r := range rounds {
			if res = r.wait(context.Background(), req.Timeout); !res.Won() {
				break
			}
		}
		return res
	}
}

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

// sendDequeue removes a ticket from node i as soon as the limiter allows. It does not block. An abandoned ticket
// expires by itself, so Drain waits only for the dequeues already admitted.
func (e *Engine) sendDequeue(i int, op *node.Op, ticket *node.Ticket) {
	op.Ticket = ticket
	call := &node.Call{Op: op, Node: i, To: dequeueReceiver{e}}
	e.addInflight(1)
	if e.dequeues[i].tryEnter() {
		e.nodes[i].Put(call)
		return
	}
	go func() {
		if e.dequeues[i].enter(context.Background()) {
			e.nodes[i].Put(call)
		} else {
			e.EndOp()
		}
	}()
}

// dequeueReceiver ends a dequeue, whatever the reply.
type dequeueReceiver struct{ engine *Engine }

// Reply implements [node.Receiver].
func (d dequeueReceiver) Reply(c *node.Call) {
	d.engine.dequeues[c.Node].leave()
	d.engine.EndOp()
}
