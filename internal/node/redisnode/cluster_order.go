package redisnode

import (
	"maps"
	"slices"

	"github.com/redquorum/locks/internal/node"
)

// holderOrder keeps a release from overtaking an acquire or repair of its holder, which would leak the lock (I5), and
// a dequeue from overtaking the acquire that stores its ticket. One queue preserves their order, but the slot map or a
// redirect could otherwise put them in different ones.
type holderOrder map[claimKey]*setters

// claimKey identifies the calls for a lock by their holder, or else by their ticket.
type claimKey struct{ lock, holder, waiter string }

func claimOf(c *node.Call) claimKey { return claimKey{lock: slotKey(c.Op), holder: c.Op.Holder} }

func ticketOf(c *node.Call) claimKey {
	return claimKey{lock: slotKey(c.Op), waiter: c.Op.Ticket.Waiter}
}

// setters are the calls of one holder that may set its lock. Those that are pending are all in one queue.
type setters struct {
	queue    *sendQueue
	calls    []*node.Call // oldest first
	moved    *node.Call   // the one that a redirect has queued again; may be nil
	released bool         // a release or dequeue follows them
}

func setsLock(c *node.Call) bool { return c.Op.Kind == node.Acquire || c.Op.Kind == node.Repair }

// arePending reports whether any call but the given one, which may be nil, is queued or in flight.
func (s *setters) arePending(except *node.Call) bool {
	return s != nil && slices.ContainsFunc(s.calls, func(c *node.Call) bool { return c != except && c.Delivery() == node.Pending })
}

// queueFor returns the queue that c must be put in. That is bySlot, unless c has to follow pending calls.
func (o holderOrder) queueFor(c *node.Call, bySlot *sendQueue) *sendQueue {
	switch {
	case setsLock(c):
		return o.add(c, bySlot)
	case c.Op.Kind == node.Release:
		return o[claimOf(c)].undo(bySlot)
	case c.Op.Kind == node.Dequeue && c.Op.Ticket != nil:
		return o[ticketOf(c)].undo(bySlot)
	default:
		return bySlot
	}
}

// add records the setter c, and returns its queue.
func (o holderOrder) add(c *node.Call, bySlot *sendQueue) *sendQueue {
	s := o[claimOf(c)]
	if !s.arePending(c) {
		s = &setters{queue: bySlot}
		o[claimOf(c)] = s
	}
	if c.Op.Ticket != nil {
		o[ticketOf(c)] = s
	}
	s.calls = append(s.calls, c)
	return s.queue
}

// undo returns the queue for a call that undoes s, which may be nil.
func (s *setters) undo(bySlot *sendQueue) *sendQueue {
	if !s.arePending(nil) {
		return bySlot
	}
	s.released = true
	if s.moved != nil {
		s.moved.Drop() // if it is still queued, since go-redis can reorder the commands of one pipeline
	}
	return s.queue
}

// tryMove reports whether the pending call c may move to another queue, where later calls of its holder then follow it.
// It may not if one of them already follows it in its present queue.
func (o holderOrder) tryMove(c *node.Call, to *sendQueue) bool {
	if !setsLock(c) {
		return true
	}
	s := o[claimOf(c)]
	if s.released || s.arePending(c) {
		return false
	}
	s.queue, s.moved = to, c
	return true
}

// forgetAnswered removes the holders that have no pending calls.
func (o holderOrder) forgetAnswered() {
	maps.DeleteFunc(o, func(_ claimKey, s *setters) bool { return !s.arePending(nil) })
}
