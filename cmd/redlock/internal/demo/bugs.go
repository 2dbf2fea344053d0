package demo

import (
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
)

// bug is a defect injected into every client to show that the demo detects it. Bugs wrap the node and clock interfaces,
// so the library needs no support for them.
type bug struct {
	description string
	clock       drift.Clock
	rewrite     func(op *node.Op, v *node.Vote) // alters the masters' replies; may be nil
}

// bugs maps the values of --break to their defects. Correct clients use [drift.System], which like the masters' wall
// clock keeps counting while the machine is suspended.
var bugs = map[string]bug{
	"":       {clock: drift.System{}},
	"quorum": {"clients count refusals as grants, so a minority is enough", drift.System{}, grantIfHeld},
	"drift":  {"the clients' clocks are slow, so they rely on their leases for too long", slowClock{}, nil},
	"token":  {"all masters return the same number, so all tokens are the same", drift.System{}, fixToken},
}

// grantIfHeld turns a refusal due to contention into a grant.
func grantIfHeld(op *node.Op, v *node.Vote) {
	if (op.Kind == node.Acquire || op.Kind == node.Raise) && v.Reason == node.Held {
		*v = node.Vote{Verdict: node.Granted, Number: op.Floor}
	}
}

// fixToken makes every grant carry the same fencing token.
func fixToken(op *node.Op, v *node.Vote) {
	if op.Kind == node.Acquire && v.Verdict == node.Granted {
		v.Number = 1
	}
}

// slowClock runs at 40% speed, so a client trusts a lease for 2.5 times its TTL.
type slowClock struct{ drift.System }

// Since returns less time than has passed since start.
func (c slowClock) Since(start drift.Instant) time.Duration { return c.System.Since(start) * 2 / 5 }

// rewritingNode alters the replies of a node.
type rewritingNode struct {
	node.Node
	rewrite func(op *node.Op, v *node.Vote)
}

// Put sends a copy of c in order to intercept the reply.
func (n rewritingNode) Put(c *node.Call) {
	if c.Send() {
		n.Node.Put(&node.Call{Op: c.Op, Node: c.Node, To: replyRewriter{c, n.rewrite}})
	}
}

// replyRewriter delivers an altered reply to the original call.
type replyRewriter struct {
	call    *node.Call
	rewrite func(op *node.Op, v *node.Vote)
}

// Reply completes the original call.
func (r replyRewriter) Reply(c *node.Call) {
	v, _ := c.Vote()
	if v.Delivery == node.Unsent {
		v.Delivery = node.Replied // the original call counts as sent, but it has done nothing and never will
	}
	r.rewrite(c.Op, &v)
	r.call.Answer(v)
}
