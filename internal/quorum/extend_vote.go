package quorum

import (
	"errors"

	"github.com/redquorum/locks/internal/node"
)

// acquireRound is the number of a claim's first round. Those of its confirmation and extensions follow.
const acquireRound = 1

var (
	errRecentLoss = errors.New("it lost data less than a second ago, so its vote does not count yet")
	errOnlyCopy   = errors.New("it has only a copy of the lock, and has not been repaired yet")
)

// extensionVote returns how the reply v of node i counts. The caller holds mu.
//
// A node that has just lost data may have granted a rival's acquire, in whose round that grant still counts, before the
// claim was repaired or reloaded there (I1). That is impossible if the claim's validity already rests on the node.
func (c *Claim) extensionVote(i int, v node.Vote) node.Vote {
	if v.RecentLoss && c.states[i].grantedRound < c.validRound {
		return node.Failed(errRecentLoss, false)
	}
	if v.Copied {
		return node.Failed(errOnlyCopy, false)
	}
	return v
}

// recordGrant records that node i has granted the given round. The caller holds mu.
func (c *Claim) recordGrant(i, round int) {
	c.states[i].grantedRound = max(c.states[i].grantedRound, round)
}

// recordExtension records a successful round. For a failed one, it replaces the replies with how they have counted.
func (c *Claim) recordExtension(round int, res Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if res.Won() {
		c.validRound = round
	}
	for i, v := range res.Votes {
		res.Votes[i] = c.extensionVote(i, v)
	}
}
