package redlock

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/waitq"
)

// Lead runs fn on one host of a fleet at a time: the leader. Call it on every host, with the same lock.
//
// Lead waits for the lock, also through an outage, and then runs fn as Do does. If the host loses the lock, the context
// of fn ends. Lead waits until fn has returned, whatever the result, and then waits for the lock again. So fn may run
// many times. Stop working when its context ends: the next leader does not wait for you.
//
// If fn returns while the host still has the lock, Lead releases the lock and returns the error of fn, or nil. Then
// another host leads. If ctx ends while the host waits, the error matches that of ctx.
//
// Lead gives up only on a permanent error: [ErrInvalid] (also if l or fn is nil), [ErrClosed], [ErrWouldDeadlock],
// [ErrNotFenced] with [fencing.ErrStale] or [fencing.ErrInvalid], or [ErrNoQuorum] if too many masters reject the
// client's credentials or ACL permissions. After any other error it pauses for 0.1 s to 5 s and waits for the lock
// again. That includes the limits of WithWait, WithMaxHold and WithRetry, and an outage of the WithFence storage, which
// it logs.
func Lead(ctx context.Context, l Locker, fn func(ctx context.Context) error) error {
	if err := validateArgs("lead", l, fn == nil); err != nil {
		return err
	}
	retry := waitq.Backoff(RetryPolicy{}.withDefaults())
	logged := false       // a fence failure was logged since fn last ran
	for outages := 0; ; { // outages in a row
		var returned error
		ran := false
		ended := ctx.Err() != nil // ctx may have ended because another lock was lost
		err := Do(ctx, l, func(ctx context.Context) error {
			ran, logged, outages = true, false, 0
			returned = fn(ctx)
			return nil // so the error of Do can only be about this lock
		})
		if ended || !shouldLeadAgain(ctx, ran, err) {
			return combineErrors(returned, err)
		}
		if e, ok := errors.AsType[*fenceError](err); ok && !logged {
			e.logRetry()
			logged = true
		}
		outages = waitq.Streak(outages, errors.Is(err, ErrNoQuorum) || !isAny(err, ErrNotAcquired, ErrLeaseLost))
		select {
		case <-time.After(retry.OutageDelay(1+outages, rand.Int64N)):
		case <-ctx.Done(): // then Do returns the error of ctx
		}
	}
}

// shouldLeadAgain reports whether Lead continues after Do has returned err. ran is whether Do called the function.
func shouldLeadAgain(ctx context.Context, ran bool, err error) bool {
	switch {
	case ran:
		return errors.Is(err, ErrLeaseLost)
	case ctx.Err() != nil && errors.Is(err, ctx.Err()):
		return false
	case errors.Is(err, ErrWaitExpired): // even with ErrWouldDeadlock: a detached goroutine can outwait the holder
		return true
	default:
		return !isAny(err, errPermanent, ErrInvalid, ErrClosed, ErrReleased, ErrWouldDeadlock,
			fencing.ErrStale, fencing.ErrInvalid)
	}
}
