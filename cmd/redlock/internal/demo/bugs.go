package demo

import (
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
)

// bug is a mistake that is built into every client, to show that the demo would notice it. It uses only the
// interfaces for masters and clocks, so the library needs no code for it.
type bug struct {
	description string
	clock       drift.Clock
	rewrite     func(op *node.Op, v *node.Vote) // changes the answers of masters; nil: does not change them
}

// bugs are the values of the flag --break. The masters use the wall clock, which also counts while the machine is
// suspended. So an honest client needs drift.System, which does the same.
var bugs = map[string]bug{
	"":       {clock: drift.System{}},
	"quorum": {"clients count refusals as grants, so a minority is enough", drift.System{}, grantIfHeld},
	"drift":  {"the clients' clocks are slow, so they rely on their leases for too long", slowClock{}, nil},
	"token":  {"all masters return the same number, so all tokens are the same", drift.System{}, fixToken},
}

// grantIfHeld turns a refusal into a grantIfHeld if somebody else holds the lock.
func grantIfHeld(op *node.Op, v *node.Vote) {
	if (op.Kind == node.Acquire || op.Kind == node.Raise) && v.Reason == node.Held {
		*v = node.Vote{Verdict: node.Granted, Number: op.Floor}
	}
}

// fixToken makes all masters return the same number for the token.
func fixToken(op *node.Op, v *node.Vote) {
	if op.Kind == node.Acquire && v.Verdict == node.Granted {
		v.Number = 1
	}
}

// slowClock counts two seconds when five have passed. So a client relies on a lease for two and a half times its TTL.
type slowClock struct{ drift.System }

// Since returns less time than has passed since start.
func (c slowClock) Since(start drift.Instant) time.Duration { return c.System.Since(start) * 2 / 5 }

// rewritingNode is a master whose answers are changed on the way back.
type rewritingNode struct {
	node.Node
	rewrite func(op *node.Op, v *node.Vote)
}

// Put sends a new call to the master, so that its answer can be changed.
func (n rewritingNode) Put(c *node.Call) {
	if c.Send() {
		n.Node.Put(&node.Call{Op: c.Op, Node: c.Node, To: replyRewriter{c, n.rewrite}})
	}
}

// replyRewriter passes the changed answer on to the original call.
type replyRewriter struct {
	call    *node.Call
	rewrite func(op *node.Op, v *node.Vote)
}

// Reply answers the original call.
func (r replyRewriter) Reply(c *node.Call) {
	v, _ := c.Vote()
	if v.Fate == node.Unsent {
		v.Fate = node.Done // the original call counts as sent, but it has done nothing and never will
	}
	r.rewrite(c.Op, &v)
	r.call.Answer(v)
}
