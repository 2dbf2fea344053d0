package quorum

import (
	"context"
	"slices"

	"github.com/redquorum/locks/internal/node"
)

// Enqueue stores or refreshes the request's ticket on every node. It returns once a majority has accepted it or no longer
// can. The result always has the votes; outstanding ones are unknown.
func (e *Engine) Enqueue(ctx context.Context, req Request) Result {
	place, err := e.heartbeats.Enter(ctx, req.admission())
	if err != nil {
		return e.notAdmitted(err)
	}
	defer place.Leave()
	op := &node.Op{Kind: node.Enqueue, Primitive: req.Primitive, Keys: req.Keys, Permits: req.Permits, Ticket: req.Ticket}
	r := e.startRound(op, nil)
	res := r.wait(ctx, req.Timeout)
	res.Votes = r.votes(ErrNotAwaited)
	return res
}

// hasTicket reports whether an earlier operation may have stored the caller's ticket.
func (req *Request) hasTicket() bool { return req.Ticket != nil && !req.Ticket.New }

// seen returns t for an operation that follows one which has carried it. It returns nil if t is nil.
func seen(t *node.Ticket) *node.Ticket {
	if t == nil || !t.New {
		return t
	}
	again := *t
	again.New = false
	return &again
}

// maxHeartbeats is how many tickets one script refreshes, which keeps it below a millisecond.
const maxHeartbeats = 500

// SendHeartbeats sends heartbeats for one or more settled tickets, which must be sorted by number. It does not block.
// wait gives each script its own timeout, and returns the result of the first that fails, or of the last.
func (e *Engine) SendHeartbeats(req Request, tickets []*node.Ticket) (wait func() Result) {
	var rounds []*round
	for batch := range slices.Chunk(tickets, max(1, maxHeartbeats/len(req.Keys))) {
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
