package quorum

import (
	"context"
	"sync"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// Request says what to acquire.
type Request struct {
	Primitive    node.Primitive
	Keys         []node.Keys   // of the names, sorted
	Permits      int           // of a semaphore: the number of slots, as this holder knows it
	Holder       string        // id of this attempt, never used before
	TTL          time.Duration // of the lock on every node
	MinHold      time.Duration // of a mutex: its minimum hold
	FenceIdleTTL time.Duration // how long the fence counter stays after the lease; 0: for ever
	Timeout      time.Duration // how long a round waits for answers
	Ticket       *node.Ticket  // of the waiter, if the caller waits
	Fair         bool          // without a ticket: do not pass anybody who waits
	Ranked       bool          // of a semaphore: ask for the slot of the ticket's rank in line, not for a random one
	Replaces     *Detached     // of a mutex: take the lock over from this claim, or fail
	OnAdmit      func()        // if set, Acquire calls it after waiting for the in-flight limit, before it sends anything
}

// Claim is what one holder has, or may have, on the nodes. It begins with the first message and ends when the last
// withdrawal is answered. Do not call its methods at the same time.
type Claim struct {
	engine     *Engine
	req        Request
	primitive  node.Primitive // that of the request, or Reader after a downgrade
	slot       int            // of a semaphore; -1 until it is final
	token      int64
	longestTTL time.Duration // the longest TTL that was sent to a node
	foreign    bool          // another client made it, and may have indexed it as a long lock

	mu       sync.Mutex  // late answers repair the claim and clean up while its methods run
	states   []nodeState // by node
	held     bool        // it was won
	released bool        // it was given back, so nothing may set it again
}

// Token returns the fencing token.
func (c *Claim) Token() int64 { return c.token }

// Slot returns the slot in a semaphore.
func (c *Claim) Slot() int { return c.slot }

// Primitive returns the kind of lock.
func (c *Claim) Primitive() node.Primitive {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.primitive
}

// LongestTTL returns the longest TTL that was sent to a node. After this time, nothing is left there, even without a
// release.
func (c *Claim) LongestTTL() time.Duration { return c.longestTTL }

// Downgrade turns a writer's claim into a reader's. Each later step converts it on the nodes that it reaches.
func (c *Claim) Downgrade() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.primitive = node.Reader
}

// Verify asks the nodes whether they still have the claim.
func (c *Claim) Verify(ctx context.Context) Result {
	r := c.engine.startRound(c.newOp(node.Verify, 0), nil)
	res := r.wait(ctx, c.req.Timeout)
	if !res.Won() {
		r.dropQueued()
	}
	return res
}

// newOp returns a step of this claim.
func (c *Claim) newOp(kind node.Kind, ttl time.Duration) *node.Op {
	op := &node.Op{
		Kind: kind, Primitive: c.primitive, Keys: c.req.Keys, Permits: c.req.Permits, Slot: c.slot,
		Holder: c.req.Holder, TTL: ttl, Token: c.token, Guard: c.engine.guard,
		Long: c.engine.guard.IsLong(c.longestTTL) || c.foreign && c.engine.guard.Enabled(),
	}
	for _, d := range [...]time.Duration{ttl, c.req.MinHold} {
		if !op.Guard.IsLong(d) {
			op.Lifetime = max(op.Lifetime, d)
		}
	}
	if c.req.FenceIdleTTL > 0 {
		op.CounterTTL = c.longestTTL + c.req.FenceIdleTTL
	}
	return op
}
