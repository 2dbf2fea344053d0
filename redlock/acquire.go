package redlock

import (
	"context"
	"errors"

	"github.com/google/uuid"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
	"github.com/redquorum/locks/internal/waitq"
)

// acquire makes attempts until one succeeds, ctx or the wait ends, no attempts are left, or no attempt can help.
func (t *lockSpec) acquire(ctx context.Context) (lease *Lease, err error) {
	c := t.beginAcquire(ctx, "Acquire")
	if err := t.beginOp(ctx); err != nil {
		c.end(nil, err)
		return nil, err
	}
	defer t.client.engine.EndOp()
	defer func() { c.end(lease, err) }() // before Leave, so that Shutdown waits until the observers know
	if t.blockedBy(ownLeases(ctx), nil) {
		return nil, t.acquireError(nil, ErrWouldDeadlock, ErrNotAcquired)
	}
	waiting := ctx
	if t.config.wait > 0 {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeoutCause(ctx, t.config.wait, ErrWaitExpired)
		defer cancel()
	}
	w, position := t.client.waiters.Join(t.request(), waitq.Backoff(t.config.retry))
	defer w.Leave()
	if position > 1 {
		c.recordWait(position)
	}
	for attempt := 1; w.TakeTurn(waiting); attempt++ {
		lease, res, err := t.attempt(waiting, &c, w)
		w.Record(res)
		switch {
		case lease != nil || err != nil:
			return lease, err
		case res.Interrupted: // ctx has ended or the client is closed, so there is no next turn
		case isPermanent(res):
			return nil, t.attemptError(res)
		case t.blockedBy(ownLeases(ctx), res.Votes):
			return nil, t.acquireError(res.Votes, ErrWouldDeadlock, ErrNotAcquired)
		case attempt == t.config.retry.Attempts:
			return nil, t.attemptError(w.Last(c.began), ErrAttemptsExhausted)
		default:
			c.recordWait(w.Refused(res))
			w.Wait(waiting, res, attempt)
		}
	}
	last := w.Last(c.began)
	failure := t.interruptedError(ctx, waiting, last)
	if errors.Is(waiting.Err(), context.DeadlineExceeded) && t.blockedBy(allLeases(ctx), last.Votes) {
		failure.causes = append(failure.causes, ErrWouldDeadlock)
	}
	return nil, failure
}

// beginOp enters the engine. It returns an error if no attempt can be made.
func (t *lockSpec) beginOp(ctx context.Context) error {
	switch {
	case t.err != nil:
		return t.validationError()
	case t.client == nil:
		return invalidError("acquire", "", "the lock was not made by a client: use client.Mutex(name), for example")
	case t.client.isClosed():
		return t.acquireError(nil, ErrClosed)
	case ctx.Err() != nil:
		return t.acquireError(nil, causesOf(ctx)...)
	case !t.client.engine.BeginOp():
		return t.acquireError(nil, ErrClosed)
	}
	return nil
}

// attemptOnce makes an attempt with a new holder id.
func (t *lockSpec) attemptOnce(waiting context.Context, c *acquireCall, w *waitq.Waiter) (*Lease, quorum.Result, error) {
	holder, err := uuid.NewV7() // the time and 62 random bits from crypto/rand
	if err != nil {
		return nil, quorum.Result{}, t.acquireError(nil, err)
	}
	req := t.request()
	req.Replaces = c.replaces
	req.Holder = node.Labeled(holder.String(), t.client.config.label)
	if w != nil {
		w.Prepare(&req)
	}
	claim, res := t.client.engine.Acquire(waiting, req)
	if claim == nil {
		isTry := w == nil && c.replaces == nil
		if isTry && !res.Interrupted && !res.Unreachable() && t.blockedBy(ownLeases(c.ctx), res.Votes) {
			return nil, res, t.acquireError(res.Votes, ErrWouldDeadlock, ErrNotAcquired)
		}
		return nil, res, nil
	}
	if err := t.fenceClaim(waiting, claim, &res); err != nil {
		return nil, res, err
	}
	lease := newLease(c, req.Holder, claim, res)
	if w != nil {
		lease.position = c.position
		w.Acquired()
	}
	if !lease.register(c, res) { // the client was closed meanwhile
		claim.ReleaseAsync(0) // without a minimum hold, as nobody has held the lock
		return nil, res, t.acquireError(nil, ErrClosed)
	}
	return lease, res, nil
}

// interruptedError returns the error of a wait that was ended by the client, the context or WithWait. It has the class and the
// votes of res, which is the last attempt that was decided. If there was none because time ran out, the masters were
// too slow, and their answers so far give the class. If the call was cancelled before it knew anything, the error has
// no class.
func (t *lockSpec) interruptedError(ctx, waiting context.Context, res quorum.Result) *Error {
	var cause []error
	switch {
	case t.client.isClosed():
		cause = []error{ErrClosed}
	case ctx.Err() != nil:
		cause = causesOf(ctx)
	default:
		cause = []error{ErrWaitExpired}
	}
	if !res.Interrupted || errors.Is(waiting.Err(), context.DeadlineExceeded) {
		cause = append(cause, errorClass(res))
	}
	return t.acquireError(res.Votes, cause...)
}

func (t *lockSpec) acquireError(votes []node.Vote, causes ...error) *Error {
	return &Error{Op: "acquire", Name: t.name, Votes: t.nodeVotes(votes), causes: causes}
}

// causesOf returns the error of ctx, and its cause if that is a different error; nothing if ctx has not ended.
func causesOf(ctx context.Context) []error {
	switch err, cause := ctx.Err(), context.Cause(ctx); {
	case err == nil:
		return nil
	case errors.Is(cause, err):
		return []error{cause}
	default:
		return []error{err, cause}
	}
}
