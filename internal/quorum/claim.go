package quorum

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redquorum/locks/internal/drift"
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

// nodeState is what a node may have of a claim.
type nodeState struct {
	last    *node.Call   // the last call that sets the lock there: an acquire or a repair
	earlier []*node.Call // calls before it that had no answer yet when it was sent
	wasSet  bool         // an earlier call with an answer has set the lock
	inDoubt int          // how many earlier calls got no answer and may still set the lock
	lost    bool         // the node has answered an extension that it does not have the claim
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

// Extend asks for ttl from now on. Call Wait for the result, before any other operation on the claim.
func (c *Claim) Extend(ttl time.Duration) *Extension {
	c.mu.Lock() // late answers to the acquire may clean up at the same time
	c.longestTTL = max(c.longestTTL, ttl)
	c.mu.Unlock()
	return c.startExtension(ttl)
}

func (c *Claim) startExtension(ttl time.Duration) *Extension {
	e := c.engine
	x := &Extension{claim: c, ttl: ttl, start: e.clock.Now(), round: e.newRound(), repair: c.newOp(node.Repair, ttl)}
	x.latest = x
	op := c.newOp(node.Extend, ttl)
	for i, n := range e.nodes {
		x.round.send(n, i, op, x)
	}
	return x
}

// Downgrade turns a writer's claim into a reader's. Each later step converts it on the nodes that it reaches.
func (c *Claim) Downgrade() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.primitive = node.Reader
}

// Extension is an extension under way. Once a majority has confirmed it, it sets the claim again on every node that has
// lost it, even if that answer comes late. A repair does not count as a vote.
type Extension struct {
	claim  *Claim
	ttl    time.Duration
	start  drift.Instant
	round  *round
	repair *node.Op

	// A slow round is repeated: see overlap. Only the caller's goroutine uses these fields.
	latest    *Extension // the last repetition, or the extension itself
	grants    overlap
	confirmed bool
}

// Began returns when the nodes were asked.
func (x *Extension) Began() time.Time { return x.start.Wall }

// Decided is closed when the current round is decided. Ready tells whether another one follows.
func (x *Extension) Decided() <-chan struct{} { return x.latest.round.decided }

// Ready reports whether Wait would return at once, if the nodes were asked that long ago. It does if the extension is
// decided, or its time is up.
func (x *Extension) Ready(after time.Duration) bool {
	for x.latest.round.isDecided() {
		if !x.repeatIfSlow() {
			return true
		}
	}
	if x.latest != x {
		after = x.claim.engine.clock.Since(x.latest.start)
	}
	limit := x.claim.req.Timeout
	return after >= limit && (after >= connectTimeoutFactor*limit || !x.latest.round.isConnecting())
}

// repeatIfSlow starts another round if the last one was won but needs confirmation, and reports whether it did.
func (x *Extension) repeatIfSlow() bool {
	if x.confirmed || !x.latest.round.isWon() {
		return false
	}
	if x.confirmed = x.grants.confirmedBy(x.claim, x.latest.round, x.latest.start); !x.confirmed {
		x.latest = x.claim.startExtension(x.ttl)
	}
	return !x.confirmed
}

// Wait returns when the extension is decided, when its time is up, or when ctx ends. The extension is won only if a
// majority still has the claim. Then nodes that have lost it are repaired. If it is not won, what it did on a minority
// does no harm.
func (x *Extension) Wait(ctx context.Context) Result {
	e := x.claim.engine
	for {
		r := x.latest.round
		r.elapsed = e.clock.Since(x.latest.start) // the caller may have waited for other extensions first
		res := r.wait(ctx, x.claim.req.Timeout)
		if !res.Won() {
			r.dropQueued()
			return res
		}
		if !x.repeatIfSlow() {
			return e.withValidity(res, x.ttl, x.start)
		}
	}
}

// Reply counts the answer of one node, and repairs what it can by now.
func (x *Extension) Reply(call *node.Call) {
	v := x.round.engine.observeReply(call)
	x.round.countVote(v.Verdict)
	c := x.claim
	c.mu.Lock()
	defer c.mu.Unlock()
	if v.Verdict != node.Unknown {
		c.states[call.Node].lost = v.Reason == node.Missing
	}
	if c.released || !x.round.isWon() {
		return
	}
	for i := range c.states {
		if c.states[i].lost {
			c.repairNode(i, x.repair)
		}
	}
}

// NeedsRepair reports whether a node has answered that it does not have the claim, or has not voted, and was not repaired
// since. An extension may repair it.
func (c *Claim) NeedsRepair() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.states, func(t nodeState) bool {
		v, _ := t.last.Vote()
		return t.lost || v.Reason != 0
	})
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

// calls yields the calls that have set the lock or still may, in order.
func (t *nodeState) calls(yield func(*node.Call) bool) {
	for _, c := range t.earlier {
		if !yield(c) {
			return
		}
	}
	yield(t.last)
}

// addCall makes call the last one, and remembers what the calls before it may have left.
func (t *nodeState) addCall(call *node.Call) {
	earlier := t.earlier[:0]
	for c := range t.calls {
		switch v, answered := c.Vote(); {
		case !answered:
			earlier = append(earlier, c)
		case v.Delivery == node.InDoubt:
			t.inDoubt++
		case v.Verdict == node.Granted:
			t.wasSet = true
		}
	}
	t.last, t.earlier = call, earlier
}

// repairNode sets the claim on node i again. It does nothing while the last call that sets the lock there has no answer.
func (c *Claim) repairNode(i int, op *node.Op) {
	t := &c.states[i]
	if _, answered := t.last.Vote(); !answered {
		return
	}
	t.addCall(&node.Call{Op: op, Node: i})
	t.lost = false
	c.engine.nodes[i].Put(t.last)
}
