package quorum

import "github.com/redquorum/locks/internal/node"

// nodeState is what a node may have of a claim.
type nodeState struct {
	last    *node.Call   // the last call that sets the lock there: an acquire or a repair
	earlier []*node.Call // calls before it that had no answer yet when it was sent
	wasSet  bool         // an earlier call with an answer has set the lock
	inDoubt int          // how many earlier calls got no answer and may still set the lock
	lost    bool         // the node has answered an extension that it does not have the claim
}

// calls yields the calls that have set the lock or still may, in order.
func (s *nodeState) calls(yield func(*node.Call) bool) {
	for _, c := range s.earlier {
		if !yield(c) {
			return
		}
	}
	yield(s.last)
}

// addCall makes call the last one, and remembers what the calls before it may have left.
func (s *nodeState) addCall(call *node.Call) {
	earlier := s.earlier[:0]
	for c := range s.calls {
		switch v, answered := c.Vote(); {
		case !answered:
			earlier = append(earlier, c)
		case v.Delivery == node.InDoubt:
			s.inDoubt++
		case v.Verdict == node.Granted:
			s.wasSet = true
		}
	}
	s.last, s.earlier = call, earlier
}

// dropQueued reports whether the node has nothing of the claim, and will get nothing later. It takes back calls that are
// still queued.
func (s *nodeState) dropQueued() bool {
	for call := range s.calls {
		call.Drop()
	}
	_, setters := s.countSetters()
	return setters == 0
}

// countSetters returns how many calls got no answer and may still set the lock (doubts). It also returns how many have set it
// or still may, with or without an answer (setters).
func (s *nodeState) countSetters() (inDoubt, setters int) {
	inDoubt, setters = s.inDoubt, s.inDoubt
	if s.wasSet {
		setters++
	}
	for call := range s.calls {
		switch call.Delivery() {
		case node.InDoubt:
			inDoubt++
			setters++
		case node.Pending:
			setters++
		case node.Replied:
			if v, _ := call.Vote(); v.Verdict != node.Refused && v.Reason != node.Quarantined {
				setters++ // the error may have come after the lock was set
			}
		case node.Unsent:
		}
	}
	return inDoubt, setters
}

// releaseOp returns the release for node i. If a call that sets the lock may still arrive, the release leaves a mark.
// But if this is the only such call, and the release finds its lock, the call has arrived and there is no need for the
// mark.
func (c *Claim) releaseOp(i int, base *node.Op) *node.Op {
	inDoubt, setters := c.states[i].countSetters()
	if inDoubt == 0 {
		return base
	}
	op := *base
	op.TombstoneTTL, op.ForceTombstone, op.Cache = c.longestTTL, setters > 1, nil
	return &op
}
