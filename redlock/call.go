package redlock

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
	"github.com/redquorum/locks/internal/softwait"
)

// acquireCall is a acquireCall of Acquire, TryAcquire or Resume that has not returned yet.
type acquireCall struct {
	spec     *lockSpec
	ctx      context.Context // the caller's context, with the values that observers need
	id       int64           // of the acquisition
	began    time.Time
	waiting  bool             // the observers know that the call waits
	position int              // place in line when it began to wait; 0: not known, or it did not wait
	replaces *quorum.Detached // nil unless the call is Resume
	endCall  func(l *Lease, err error)
}

func (t *lockSpec) beginAcquire(ctx context.Context, method string) acquireCall {
	c := acquireCall{spec: t, ctx: ctx, id: rand.Int64(), began: time.Now(), endCall: t.beginCall(ctx, method, t.config.ttl)}
	if t.client != nil {
		c.ctx = t.client.observers.captureValues(ctx)
	}
	return c
}

// end tells the observers that the call has failed. Of a success they know already.
func (c *acquireCall) end(l *Lease, err error) {
	c.endCall(l, err)
	if err == nil {
		return
	}
	if c.isProvisional(err) {
		if !c.waiting {
			return
		}
		err = c.spec.acquireError(nil, context.DeadlineExceeded) // every WaitEvent needs an AcquireEvent to end it
	}
	c.emit(func(a Acquisition, now time.Time) Event {
		e := AcquireEvent{Acquisition: a, Time: now, Took: now.Sub(c.began), Position: c.position, Resumed: c.replaces != nil, Err: err}
		if failure, ok := errors.AsType[*Error](err); ok {
			e.Votes = failure.Votes
		}
		return e
	})
}

// isProvisional reports whether the caller will follow the failure err with TryAcquire: see [softwait.ErrExpired].
func (c *acquireCall) isProvisional(err error) bool {
	return errors.Is(context.Cause(c.ctx), softwait.ErrExpired) &&
		errors.Is(err, context.DeadlineExceeded) && !isTaken(err)
}

// emitAcquired tells the observers that l was acquired by a round with this result.
func (c *acquireCall) emitAcquired(l *Lease, res quorum.Result) {
	c.emit(func(a Acquisition, now time.Time) Event {
		return AcquireEvent{
			Acquisition: a, Time: now, Took: now.Sub(c.began), Position: c.position, Resumed: c.replaces != nil,
			Token: l.Token(), Votes: c.spec.eventVotes(res),
		}
	})
}

// recordWait stores the first place in line that is known. The first time it tells the observers that the call recordWait.
func (c *acquireCall) recordWait(position int) {
	if c.position == 0 {
		c.position = position
	}
	if !c.waiting {
		c.waiting = true
		c.emit(func(a Acquisition, now time.Time) Event {
			return WaitEvent{Acquisition: a, Time: now, Position: position}
		})
	}
}

func (c *acquireCall) emit(event func(a Acquisition, now time.Time) Event) {
	c.spec.emit(c.ctx, c.id, event)
}

// emit passes an event to the observers, if there are any.
func (t *lockSpec) emit(ctx context.Context, id int64, event func(a Acquisition, now time.Time) Event) {
	if t.client != nil {
		t.client.emit(ctx, func() Event { return event(t.acquisition(id), time.Now()) })
	}
}

// acquisition returns the Acquisition with this id, for events.
func (t *lockSpec) acquisition(id int64) Acquisition {
	a := Acquisition{ID: id, Primitive: t.primitive.String(), Name: t.name}
	if len(t.names) > 1 {
		a.Primitive = "group"
	}
	return a
}

// eventVotes returns the votes of a round for observers. If the round was won, these are the votes so far.
func (t *lockSpec) eventVotes(res quorum.Result) []NodeVote {
	if res.Votes != nil {
		return t.nodeVotes(res.Votes)
	}
	votes := make([]NodeVote, 0, len(t.client.engine.Nodes()))
	for i := range cap(votes) {
		if v, answered := res.Vote(i); answered && (v.Delivery != node.Unsent || v.Err != nil) { // otherwise the master was not asked
			votes = append(votes, t.nodeVote(i, v))
		}
	}
	return votes
}

// register adds a new lease to the agenda, and tells the observers of it before any other event of the lease. It returns
// false if the client was closed meanwhile.
func (l *Lease) register(c *acquireCall, res quorum.Result) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.client.scheduler.Add(l, time.Now().Add(min(res.Remaining, l.firstDue()))) {
		return false
	}
	c.emitAcquired(l, res)
	return true
}

func (l *Lease) emit(event func(a Acquisition, now time.Time) Event) {
	l.spec.emit(l.ctx, l.id, event)
}

// heldAt is how long the lease was held at the time now.
func (l *Lease) heldAt(now time.Time) time.Duration {
	return now.Sub(l.acquireStart.Wall) - l.acquireTook
}
