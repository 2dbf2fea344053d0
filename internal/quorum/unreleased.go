package quorum

import (
	"slices"
	"sync"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// unreleasedMemory is how long a failed release is remembered after its last retry. A round that its lock has refused
// may still be waiting for other nodes.
const unreleasedMemory = time.Minute

// unreleasedSet has the claims whose release or rollback has failed on one node. They may still occupy the lock there,
// although nobody uses it. It is safe for concurrent use.
type unreleasedSet struct {
	holdUntil sync.Map // by holder: a *time.Time, the end of the minimum hold
}

func (s *unreleasedSet) add(rel *nodeRelease) {
	s.holdUntil.Store(rel.claim.req.Holder, new(rel.holdUntil))
}

// forget removes the claim of rel after unreleasedMemory, unless it is added again.
func (s *unreleasedSet) forget(rel *nodeRelease) {
	holder := rel.claim.req.Holder
	entry, _ := s.holdUntil.Load(holder)
	time.AfterFunc(unreleasedMemory, func() { s.holdUntil.CompareAndDelete(holder, entry) })
}

// caused reports whether the node has refused only because a release has failed.
func (s *unreleasedSet) caused(v node.Vote) bool {
	entry, _ := s.holdUntil.Load(v.Holder)
	holdUntil, found := entry.(*time.Time)
	return found && !time.Now().Before(*holdUntil)
}

// isBlockedByUnreleased reports whether some nodes have refused because this client's own release has failed, and the
// other votes do not show that the lock is taken. Callers skip their work if it is, and an outage must not cause that
// (I7).
func (e *Engine) isBlockedByUnreleased(votes []node.Vote) bool {
	var others []node.Vote
	for i, v := range votes {
		if e.releaseRetries[i].unreleased.caused(v) {
			if others == nil {
				others = slices.Clone(votes)
			}
			others[i] = node.Vote{Verdict: node.Refused}
		}
	}
	return others != nil && !hasBlocker(others)
}
