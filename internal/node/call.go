package node

import "sync/atomic"

// Receiver gets the answer of a call.
type Receiver interface {
	// Reply must not block: it runs on the goroutine that serves the node.
	Reply(c *Call)
}

// Call is one Op on its way to one node. The engine makes it and puts it once. From then on, it belongs to the node.
type Call struct {
	Op   *Op
	Node int      // index of the node in the engine
	To   Receiver // nil: only the call remembers the answer

	state  atomic.Uint32
	reused atomic.Bool
	vote   Vote
}

// The states of a call. A queued call becomes either sent (or sentFirst) or dropped, in one atomic step. So a dropped
// call was never sent, and needs no withdrawal.
const (
	queued uint32 = iota
	sent
	sentFirst
	dropped
	answered
)

// Send marks the call as sent. If it returns false, the call was dropped and must not be sent.
func (c *Call) Send() bool { return c.state.CompareAndSwap(queued, sent) }

// Drop takes the call back. It returns false if it is too late. A dropped call is never answered.
func (c *Call) Drop() bool { return c.state.CompareAndSwap(queued, dropped) }

// SendFirst is Send for the first calls over a new connection. They may take longer, as they had to wait for it.
func (c *Call) SendFirst() bool { return c.state.CompareAndSwap(queued, sentFirst) }

// Connecting reports whether the call waits for a connection, or for the first answer over a new one.
func (c *Call) Connecting() bool {
	state := c.state.Load()
	return state == queued || state == sentFirst
}

// Answer records the vote and tells the receiver. The node calls it once for each call, even if it could not send the
// call. If the call was dropped, nothing happens.
func (c *Call) Answer(v Vote) {
	if !c.Send() && c.state.Load() == dropped {
		return
	}
	c.Preset(v)
	if c.To != nil {
		c.To.Reply(c)
	}
	c.Op, c.To = nil, nil // a lease keeps its calls, but only for the votes
}

// Preset records the vote of a call that is never put, because the answer is known.
func (c *Call) Preset(v Vote) {
	c.vote = v
	c.state.Store(answered)
}

// Vote returns the node's answer, or false if there is none yet.
func (c *Call) Vote() (Vote, bool) {
	if c.state.Load() != answered {
		return Vote{}, false
	}
	return c.vote, true
}

// Delivery returns the fate of the vote if there is one, Unsent if the call was dropped, and Pending otherwise.
func (c *Call) Delivery() Delivery {
	switch c.state.Load() {
	case answered:
		return c.vote.Delivery
	case dropped:
		return Unsent
	default:
		return Pending
	}
}

// MarkReused records that the call depends on state that is older than the call: an existing connection, or an earlier
// failure to connect.
func (c *Call) MarkReused() { c.reused.Store(true) }

// MayBeStale reports whether the call got no reply and was marked by MarkReused. Such a failure does not show that the
// node is down now.
func (c *Call) MayBeStale() bool { return c.reused.Load() && c.Delivery() != Replied }
