package waitq

import (
	"context"
	"slices"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

// isUnsettled reports whether the lock is FIFO, but a majority has yet to store the ticket's number.
func (w *waiter) isUnsettled() bool { return w.ticket.Fair && !w.ticket.Settled }

// settleTicket gives an unsettled ticket a number above all that a majority knows, and stores it on a majority, so that
// later callers queue behind it (I8). It reports whether it found the lock free.
func (w *waiter) settleTicket(ctx context.Context) (free bool) {
	if !w.isUnsettled() {
		return false
	}
	if !quorum.HasMajority(w.numbered) {
		w.storeTicket(ctx, w.ticket) // collects the proposals of the other masters
		if !quorum.HasMajority(w.numbered) {
			return false
		}
	}
	ticket := w.ticket
	ticket.Settled = true
	res := w.storeTicket(ctx, ticket)
	w.ticket.Settled = res.Won()
	return isFree(res)
}

// heartbeat refreshes the ticket, and reports whether the lock is free. Without a quorum it removes the ticket, which
// would only block the masters that it reaches. The waiter keeps its number.
func (w *waiter) heartbeat(ctx context.Context) (free bool) {
	res := w.storeTicket(ctx, w.ticket)
	if w.outages = Streak(w.outages, res.Outage()); w.outages > 0 {
		w.dequeue()
	}
	return isFree(res)
}

func (w *waiter) storeTicket(ctx context.Context, ticket node.Ticket) quorum.Result {
	if ticket.Fair && !ticket.Settled {
		ticket.Number = 0 // a master would return it, which would count as its own proposal
	}
	w.refreshed = time.Now()
	discard(w.wakeup.poll) // the replies will show whatever a missed wake-up would have
	res := w.manager.config.Engine.Enqueue(ctx, w.request(ticket))
	w.updateTicket(res.Votes)
	return res
}

// updateTicket takes the ticket's number and its median position from votes.
func (w *waiter) updateTicket(votes []node.Vote) {
	var positions []int
	for i, v := range votes {
		if v.Ticket == 0 {
			continue
		}
		w.numbered[i] = true
		if !w.ticket.Settled {
			w.ticket.Number = max(w.ticket.Number, v.Ticket)
		}
		positions = append(positions, v.Position)
	}
	if len(positions) > 0 {
		slices.Sort(positions)
		w.position = positions[len(positions)/2]
	}
}

// forgetNumber makes the waiter rejoin at the end of the queue once it has dequeued.
func (w *waiter) forgetNumber() {
	w.ticket.Number, w.ticket.Settled = 0, false
	clear(w.numbered)
}

// moveToHead gives the ticket a number below any that a master draws, so it needs no settling. The heartbeat that follows
// the refused attempt stores that number, and shows whether the lock is free.
func (w *waiter) moveToHead() { w.ticket.Number, w.ticket.Settled = 1, true }

// dequeue removes the ticket if masters may have it. It passes the turn, as the next caller may find a quorum sooner.
func (w *waiter) dequeue() {
	w.leaveBacklog() // first, so that no heartbeat restores the ticket
	if w.enqueued {
		w.manager.config.Engine.Dequeue(w.request(w.ticket))
	}
	w.enqueued = false
	w.passTurn()
}

func (w *waiter) request(ticket node.Ticket) quorum.Request {
	req := w.req
	req.Ticket = &ticket
	return req
}

// isFree reports whether a majority would grant an attempt now.
func isFree(res quorum.Result) bool {
	return quorum.Majority(res.Votes, func(v node.Vote) bool { return v.Free })
}
