package redlock

import (
	"context"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/health"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

// Event is a WaitEvent, AcquireEvent, ExtendEvent, RiskEvent, LossEvent, ReleaseEvent, NodeEvent or QuorumEvent.
// Later versions may add others.
type Event interface{ event() }

// Acquisition says which call of Acquire or TryAcquire an event belongs to. The events of its lease have the same one.
type Acquisition struct {
	ID        int64  // a random number, different for each call
	Primitive string // mutex, group, semaphore, reader or writer
	Name      string // as in Lease.Name
}

// WaitEvent says that a call of Acquire has to wait. It comes once for each call.
type WaitEvent struct {
	Acquisition
	Time     time.Time
	Position int // place in line, from 1; 0: not known. See Lease.Position
}

// AcquireEvent says that a call of Acquire, TryAcquire or Resume has returned.
type AcquireEvent struct {
	Acquisition
	Time     time.Time
	Took     time.Duration // including the wait
	Position int           // as in WaitEvent; 0 also if it did not wait
	Token    fencing.Token // 0 if it failed
	Votes    []NodeVote    // what the masters answered last; on success only those that were fast enough
	Err      error         // what the call returned; nil on success
	Resumed  bool          // the call was Resume
}

// ExtendEvent says that a lease was extended, or that this failed. It comes for automatic extension and for
// Lease.Extend.
type ExtendEvent struct {
	Acquisition
	Time  time.Time
	Took  time.Duration
	Left  time.Duration // as in Lease.Validity
	Votes []NodeVote    // as in AcquireEvent
	Err   error         // nil on success
}

// RiskEvent says that automatic extension fails, and that less than a third of the TTL is left. It comes once, and
// again only if an extension has succeeded in between.
type RiskEvent struct {
	Acquisition
	Time time.Time
	Left time.Duration // until the lease is lost
	Err  error         // why the last extension failed
}

// LossEvent says that a lease was lost. It is the last event of the lease.
type LossEvent struct {
	Acquisition
	Time time.Time
	Held time.Duration // since the lock was acquired
	Err  error         // why, and what the masters answered; it matches ErrLeaseLost
}

// ReleaseEvent says that a lock was released, by its holder or by Shutdown. It is the last event of the lease.
type ReleaseEvent struct {
	Acquisition
	Time     time.Time
	Held     time.Duration // from the moment it was acquired until the release began
	Took     time.Duration // how long the release took
	Votes    []NodeVote    // as in AcquireEvent
	Err      error         // nil if a majority of the masters has freed the lock
	Detached bool          // the lease ended with [Lease.Detach], so the lock is still in place
}

// NodeEvent says that a master gives no usable answers, or that it does again. There is no event if a master answers
// but does not vote for a while after a restart: see WithRestartGuard.
type NodeEvent struct {
	Node     string // as in NodeVote
	Time     time.Time
	Up       bool
	Err      error         // what is wrong; nil if Up
	Down     time.Duration // if Up: how long it was down
	Failures int           // if Up: how many answers were missing
}

// QuorumEvent says that too few masters vote, so that nobody can get a lock, or that enough vote again. The client
// notices both only when it calls the masters.
type QuorumEvent struct {
	Time time.Time
	Up   bool
}

func (WaitEvent) event()    {}
func (AcquireEvent) event() {}
func (ExtendEvent) event()  {}
func (RiskEvent) event()    {}
func (LossEvent) event()    {}
func (ReleaseEvent) event() {}
func (NodeEvent) event()    {}
func (QuorumEvent) event()  {}

// emit passes an event to the observers, if there are any.
func (ls *lockSpec) emit(ctx context.Context, id int64, event func(a Acquisition, now time.Time) Event) {
	if ls.client != nil {
		ls.client.emit(ctx, func() Event { return event(ls.acquisition(id), time.Now()) })
	}
}

func (c *acquireCall) emit(event func(a Acquisition, now time.Time) Event) {
	c.spec.emit(c.ctx, c.id, event)
}

func (l *Lease) emit(event func(a Acquisition, now time.Time) Event) {
	l.spec.emit(l.ctx, l.id, event)
}

// acquisition returns the Acquisition with this id, for events.
func (ls *lockSpec) acquisition(id int64) Acquisition {
	a := Acquisition{ID: id, Primitive: ls.primitive.String(), Name: ls.name}
	if len(ls.names) > 1 {
		a.Primitive = "group"
	}
	return a
}

// eventVotes returns the votes of a round for observers. If the round was won, these are the votes so far.
func (ls *lockSpec) eventVotes(res quorum.Result) []NodeVote {
	if res.Votes != nil {
		return ls.nodeVotes(res.Votes)
	}
	votes := make([]NodeVote, 0, len(ls.client.engine.Nodes()))
	for i := range cap(votes) {
		if v, answered := res.Vote(i); answered && (v.Delivery != node.Unsent || v.Err != nil) { // otherwise the master was not asked
			votes = append(votes, ls.nodeVote(i, v))
		}
	}
	return votes
}

// heldAt is how long the lease was held at the time now.
func (l *Lease) heldAt(now time.Time) time.Duration {
	return now.Sub(l.acquireStart.Wall) - l.acquireTook
}

func (c *Client) emitNodeChange(change health.Change) {
	c.emit(context.Background(), func() Event { return NodeEvent(change) })
}

func (c *Client) emitQuorumChange(up bool) {
	c.emit(context.Background(), func() Event { return QuorumEvent{Time: time.Now(), Up: up} })
}
