package redlock

import (
	"context"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/health"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

// Event is a [WaitEvent], [AcquireEvent], [ExtendEvent], [RiskEvent], [LossEvent], [ReleaseEvent], [NodeEvent],
// [QuorumEvent] or [MismatchEvent]. Later versions may add others.
type Event interface{ event() }

// Acquisition identifies the call of Acquire, TryAcquire or Resume that an event belongs to. Events of the resulting
// lease share it.
type Acquisition struct {
	ID        int64  // a random number, different for each call
	Primitive string // mutex, group, semaphore, reader or writer
	Name      string // as in Lease.Name
}

// WaitEvent reports that a call of Acquire has begun to wait. It is emitted at most once per call.
type WaitEvent struct {
	Acquisition
	Time     time.Time
	Position int // 1-based queue position, or 0 if unknown; see Lease.Position
}

// AcquireEvent reports the result of Acquire, TryAcquire or Resume.
type AcquireEvent struct {
	Acquisition
	Time     time.Time
	Took     time.Duration // including the wait
	Position int           // as in WaitEvent; 0 also if it did not wait
	Token    fencing.Token // 0 if it failed
	Votes    []NodeVote    // of the last attempt; on success, only those received so far
	Err      error         // what the call returned; nil on success
	Resumed  bool          // the call was Resume
}

// ExtendEvent reports the result of an extension, whether automatic or by [Lease.Extend].
type ExtendEvent struct {
	Acquisition
	Time  time.Time
	Took  time.Duration
	Left  time.Duration // as in Lease.Validity
	Votes []NodeVote    // as in AcquireEvent
	Err   error         // nil on success
}

// RiskEvent reports that automatic extension is failing and less than a third of the TTL remains. It is not repeated
// until an extension has succeeded.
type RiskEvent struct {
	Acquisition
	Time time.Time
	Left time.Duration // until the lease is lost
	Err  error         // why the last extension failed
}

// LossEvent reports that a lease was lost. It is the lease's last event.
type LossEvent struct {
	Acquisition
	Time time.Time
	Held time.Duration // since the lock was acquired
	Err  error         // the cause, with the masters' replies; matches ErrLeaseLost
}

// ReleaseEvent reports that a lease was ended by its holder or by [Client.Shutdown]. It is the lease's last event.
//
// If only the release finds that the lease was lost, there is no [LossEvent], and Err matches [ErrLeaseLost] but not
// [context.Canceled]. Any other Err matches [ErrNotReleased]: the lock may remain until it expires, and its minimum hold
// may be missing.
type ReleaseEvent struct {
	Acquisition
	Time     time.Time
	Held     time.Duration // from the moment it was acquired until the release began
	Took     time.Duration // how long the release took
	Votes    []NodeVote    // as in AcquireEvent
	Err      error         // nil if a majority of the masters has freed the lock
	Detached bool          // the lease ended with [Lease.Detach], so the lock is still in place
}

// NodeEvent reports that a master has failed or recovered. A quarantine (see [WithRestartGuard]) does not count as a
// failure.
type NodeEvent struct {
	Node     string // as in NodeVote
	Time     time.Time
	Up       bool
	Err      error         // the failure; nil if Up
	Down     time.Duration // if Up: how long it was down
	Failures int           // if Up: how many requests failed
}

// QuorumEvent reports that the client has lost or regained a quorum. The client does not poll, so it detects either
// only during an operation.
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

func (ls *lockSpec) acquisition(id int64) Acquisition {
	a := Acquisition{ID: id, Primitive: ls.primitive.String(), Name: ls.name}
	if len(ls.names) > 1 {
		a.Primitive = "group"
	}
	return a
}

// eventVotes returns the votes of a round for observers. Of a won round, these are the votes received so far.
func (ls *lockSpec) eventVotes(res quorum.Result) []NodeVote {
	if res.Votes != nil {
		return ls.nodeVotes(res.Votes)
	}
	votes := make([]NodeVote, 0, len(ls.client.engine.Nodes()))
	for i := range cap(votes) {
		// Skip masters that were not contacted.
		if v, answered := res.Vote(i); answered && (v.Delivery != node.Unsent || v.Err != nil) {
			votes = append(votes, ls.nodeVote(i, v))
		}
	}
	return votes
}

// heldAt returns how long the lease had been held at now.
func (l *Lease) heldAt(now time.Time) time.Duration {
	return now.Sub(l.acquireStart.Wall) - l.acquireTook
}

func (c *Client) emitNodeChange(change health.Change) {
	c.emit(context.Background(), func() Event { return NodeEvent(change) })
}

func (c *Client) emitQuorumChange(up bool) {
	c.emit(context.Background(), func() Event { return QuorumEvent{Time: time.Now(), Up: up} })
}
