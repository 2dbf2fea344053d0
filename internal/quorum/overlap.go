package quorum

import (
	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
)

// overlap decides whether the grants of a winning round count together. In a round that takes longer than span, one
// node can grant, restart and leave quarantine before the next has seen the lock. Such a round is repeated until a
// majority has granted twice, which shows that they all held the lock when the last round began. Every round that fails
// to show this adds a node to granted, so there are few. The zero value is ready to use.
type overlap struct {
	granted []bool // by node, in earlier rounds
}

// confirmedBy reports whether no further round is needed after r, which began at start and was won.
func (o *overlap) confirmedBy(r *round, start drift.Instant) bool {
	if e := r.engine; !e.guard.IsOn() || e.clock.Since(start) <= span {
		return true
	}
	if o.granted == nil {
		o.granted = make([]bool, len(r.calls))
	}
	twice := make([]bool, len(r.calls))
	for i := range r.calls {
		if v, _ := r.calls[i].Vote(); v.Verdict == node.Granted {
			twice[i], o.granted[i] = o.granted[i], true
		}
	}
	return Most(twice)
}
