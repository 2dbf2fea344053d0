package quorum

import (
	"context"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
)

const (
	// maxRaises limits the rounds for one token. A second one is needed only if two holders pick the same number.
	maxRaises = 32
	// maxTokenSpread limits how far above the highest known number, and above its clock, a holder picks its token.
	maxTokenSpread = 10 * time.Millisecond
)

// agreeOnToken finds a token that a majority grants to this holder alone, and that is at least every number drawn by
// the acquire (I3). If a majority drew the highest number, that is the token. Otherwise a Raise round is needed.
func (c *Claim) agreeOnToken(ctx context.Context, acquired *round, res Result, start drift.Instant) Result {
	token, agreed := highestNumber(acquired)
	if HasMajority(agreed) {
		c.token = token
		return res
	}
	if c.primitive == node.Semaphore || c.primitive == node.Reader { // concurrent holders have drawn adjacent numbers
		token, agreed = c.engine.pickToken(token, start, 0), nil
	}
	return c.raiseToken(ctx, token, agreed, start)
}

// pickToken returns a random token above counter, for an acquire that began at start. The range is half of the elapsed
// time in µs, so it grows with the number of competing holders. It ends shortly after the present, because a lost
// counter continues from the clock (I3). If that leaves no room, the range doubles with each collision.
func (e *Engine) pickToken(counter int64, start drift.Instant, collisions int) int64 {
	spread := 4 * time.Microsecond << collisions
	if counter >= start.Wall.UnixMicro() { // otherwise the nodes have rejected this client's clock as too far ahead
		room := e.clock.Now().Wall.Add(maxTokenSpread).Sub(time.UnixMicro(counter))
		spread = max(spread, min(e.clock.Since(start)/2, room))
	}
	return counter + 1 + e.rand(min(spread, maxTokenSpread).Microseconds())
}

// raiseToken asks for token on all nodes except those that have agreed already, and for a higher one if it is refused.
func (c *Claim) raiseToken(ctx context.Context, token int64, agreed []bool, start drift.Instant) Result {
	e := c.engine
	for attempt := 1; ; attempt++ {
		c.token = token
		r := e.startRound(c.newOp(node.Raise, 0), agreed)
		res := c.awaitRound(ctx, r)
		if res.Won() {
			return res
		}
		r.dropQueued()
		counter := highestBid(res.Votes)
		mayOutbid := counter != 0 && attempt < maxRaises
		isOutOfTime := e.isCanceled(ctx) || e.remainingValidity(c.req.TTL, start) <= 0
		if !mayOutbid || isOutOfTime {
			return res
		}
		token, agreed = e.pickToken(counter, start, attempt), nil
	}
}

// highestNumber returns the highest number that a node has granted, and which nodes have granted it.
func highestNumber(acquired *round) (number int64, nodes []bool) {
	nodes = make([]bool, len(acquired.calls))
	for i := range acquired.calls {
		if v, _ := acquired.calls[i].Vote(); v.Verdict == node.Granted && v.Number >= number {
			if v.Number > number {
				clear(nodes)
			}
			number, nodes[i] = v.Number, true
		}
	}
	return number, nodes
}

// highestBid returns the highest counter for which a raise was refused, or 0.
func highestBid(votes []node.Vote) (counter int64) {
	for _, v := range votes {
		if v.Reason == node.Outbid {
			counter = max(counter, v.Number)
		}
	}
	return counter
}
