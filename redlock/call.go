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

// call is a call of Acquire, TryAcquire or Resume that has not returned yet.
type call struct {
	target   *target
	ctx      context.Context // the caller's context, with the values that observers need
	id       int64           // of the acquisition
	began    time.Time
	waiting  bool             // the observers know that the call waits
	position int              // place in line when it began to wait; 0: not known, or it did not wait
	replaces *quorum.Detached // nil unless the call is Resume
	witness  func(l *Lease, err error)
}

func (t *target) begin(ctx context.Context, method string) call {
	c := call{target: t, ctx: ctx, id: rand.Int64(), began: time.Now(), witness: t.announce(ctx, method, t.config.ttl)}
	if t.client != nil {
		c.ctx = t.client.audience.keep(ctx)
	}
	return c
}

// end tells the observers that the call has failed. Of a success they know already.
func (c *call) end(l *Lease, err error) {
	c.witness(l, err)
	if err == nil {
		return
	}
	if c.isProvisional(err) {
		if !c.waiting {
			return
		}
		err = c.target.fail(nil, context.DeadlineExceeded) // every WaitEvent needs an AcquireEvent to end it
	}
	c.tell(func(a Acquisition, now time.Time) Event {
		e := AcquireEvent{Acquisition: a, Time: now, Took: now.Sub(c.began), Position: c.position, Resumed: c.replaces != nil, Err: err}
		if failure, ok := errors.AsType[*Error](err); ok {
			e.Votes = failure.Votes
		}
		return e
	})
}

// isProvisional reports whether the caller will follow the failure err with TryAcquire: see [softwait.ErrExpired].
func (c *call) isProvisional(err error) bool {
	return errors.Is(context.Cause(c.ctx), softwait.ErrExpired) &&
		errors.Is(err, context.DeadlineExceeded) && !isTaken(err)
}

// won tells the observers that l was acquired by a round with this result.
func (c *call) won(l *Lease, res quorum.Result) {
	c.tell(func(a Acquisition, now time.Time) Event {
		return AcquireEvent{
			Acquisition: a, Time: now, Took: now.Sub(c.began), Position: c.position, Resumed: c.replaces != nil,
			Token: l.Token(), Votes: c.target.answers(res),
		}
	})
}

// waits stores the first place in line that is known. The first time it tells the observers that the call waits.
func (c *call) waits(position int) {
	if c.position == 0 {
		c.position = position
	}
	if !c.waiting {
		c.waiting = true
		c.tell(func(a Acquisition, now time.Time) Event {
			return WaitEvent{Acquisition: a, Time: now, Position: position}
		})
	}
}

func (c *call) tell(event func(a Acquisition, now time.Time) Event) {
	c.target.tell(c.ctx, c.id, event)
}

// tell passes an event to the observers, if there are any.
func (t *target) tell(ctx context.Context, id int64, event func(a Acquisition, now time.Time) Event) {
	if t.client != nil {
		t.client.tell(ctx, func() Event { return event(t.acquisition(id), time.Now()) })
	}
}

// acquisition returns the Acquisition with this id, for events.
func (t *target) acquisition(id int64) Acquisition {
	a := Acquisition{ID: id, Primitive: t.primitive.String(), Name: t.name}
	if len(t.names) > 1 {
		a.Primitive = "group"
	}
	return a
}

// answers returns the votes of a round for observers. If the round was won, these are the votes so far.
func (t *target) answers(res quorum.Result) []NodeVote {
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

// enroll adds a new lease to the agenda, and tells the observers of it before any other event of the lease. It returns
// false if the client was closed meanwhile.
func (l *Lease) enroll(c *call, res quorum.Result) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.client.agenda.add(l, time.Now().Add(min(res.Remaining, l.firstDue()))) {
		return false
	}
	c.won(l, res)
	return true
}

func (l *Lease) tell(event func(a Acquisition, now time.Time) Event) {
	l.target.tell(l.ctx, l.id, event)
}

// heldAt is how long the lease was held at the time now.
func (l *Lease) heldAt(now time.Time) time.Duration { return now.Sub(l.born.Wall) - l.took }
