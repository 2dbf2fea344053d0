package quorum

import (
	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
)

// overlap decides whether the grants of a winning round count together. In a round that takes longer than span, one
// node can grant, restart and leave quarantine before the next has seen the lock. Such a round is repeated until a
// majority has granted twice, which shows that they all held the lock when the last round began. Every round that fails
// to show this adds a node to granted or follows a repair, so there are few. The zero value is ready to use.
type overlap struct {
	granted []*node.Call // by node: the call that had set the lock at its last grant; a repair replaces it
}

// confirmedBy reports whether no further round is needed after r, which began at start and was won.
func (o *overlap) confirmedBy(c *Claim, r *round, start drift.Instant) bool {
	if e := r.engine; !e.guard.IsOn() || e.clock.Since(start) <= span {
		return true
	}
	if o.granted == nil {
		o.granted = make([]*node.Call, len(r.calls))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	twice := make([]bool, len(r.calls))
	for i := range r.calls {
		if v, _ := r.calls[i].Vote(); v.Verdict == node.Granted {
			setter := c.traces[i].call
			twice[i], o.granted[i] = o.granted[i] == setter, setter
		}
	}
	return Most(twice)
}
