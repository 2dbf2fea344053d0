package redlock

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/waitq"
)

// Locker is a lock that can be acquired, such as *Mutex, *Group, *Semaphore, or a side of an RWMutex.
type Locker interface {
	// Acquire waits for the lock until ctx ends or a limit of the lock's own is reached.
	Acquire(ctx context.Context) (*Lease, error)
	// TryAcquire does not wait. The error matches ErrNotAcquired if somebody else holds the lock.
	TryAcquire(ctx context.Context) (*Lease, error)
}

// Do acquires l, runs fn, and releases the lock, even if fn panics. While fn runs, the lease extends itself, unless you
// have set WithAutoExtend(false).
//
// Do waits while somebody else holds the lock, and also through an outage of the masters. It stops waiting when ctx
// ends or WithWait is reached, so set one of them. TryDo does not wait.
//
// The context of fn is ctx, but it also ends
//
//   - if the lock is lost. The cause matches ErrLeaseLost. Then fn must stop, as somebody else may get the lock.
//   - if the client is shut down. The cause matches ErrClosed. The lock stays taken until fn returns: see
//     Client.Shutdown.
//
// FromContext returns the lease, and with it the fencing token.
//
// If Do does not get the lock, it does not run fn, and returns the error of Acquire. Otherwise it returns the error of
// fn, joined with that of the release if this failed too. If the lock was lost while fn ran, fn may not have been
// alone. Then the error matches ErrLeaseLost and what fn returned, but not context.Canceled: code that ignores
// cancellations must not miss the loss. If l or fn is nil, the error matches ErrInvalid.
func Do(ctx context.Context, l Locker, fn func(ctx context.Context) error) error {
	if err := validateArgs("do", l, fn == nil); err != nil {
		return err
	}
	lease, err := l.Acquire(ctx)
	if err != nil {
		return err
	}
	_, err = runUnderLease(ctx, lease, fn)
	return err
}

// DoValue is Do for a function that returns a value. You get the value of fn even if there is an error. If that matches
// ErrLeaseLost, the value may be out of date, as fn may not have been alone. If fn did not run, you get the zero value.
func DoValue[T any](ctx context.Context, l Locker, fn func(ctx context.Context) (T, error)) (value T, err error) {
	if err := validateArgs("do", l, fn == nil); err != nil {
		return value, err
	}
	err = Do(ctx, l, func(ctx context.Context) (err error) {
		value, err = fn(ctx)
		return err
	})
	return value, err
}

// TryDo is Do without waiting. It skips fn and returns false and nil only on evidence of a holder, a minimum hold or a
// waiter ahead. If anything else keeps it from getting the lock, such as [ErrNoQuorum] or [ErrUndecided], it returns
// false and the error. If ran is true, fn has run, and err is what Do would return.
func TryDo(ctx context.Context, l Locker, fn func(ctx context.Context) error) (ran bool, err error) {
	if err := validateArgs("do", l, fn == nil); err != nil {
		return false, err
	}
	lease, err := l.TryAcquire(ctx)
	switch {
	case err == nil:
		return runUnderLease(ctx, lease, fn)
	case isTaken(err) && !isAny(err, ErrClosed, context.Canceled, context.DeadlineExceeded):
		return false, nil
	default:
		return false, err
	}
}

// Wrap returns a function that runs fn under the mutex called name. Each call waits while somebody else holds the lock,
// as Do does.
func Wrap[In, Out any](c *Client, name string, fn func(ctx context.Context, in In) (Out, error), opts ...Option) func(ctx context.Context, in In) (Out, error) {
	return WrapKey(c, func(In) string { return name }, fn, opts...)
}

// WrapKey returns a function that runs fn under a mutex whose name depends on the argument.
//
//	charge := redlock.WrapKey(client, func(o Order) string { return "order:" + o.ID }, s.charge)
//
// It returns what fn returns. If it does not get the lock, it does not run fn, and returns the zero value and the error
// of Acquire. If the lock was lost while fn ran, the error matches ErrLeaseLost: see DoValue.
func WrapKey[In, Out any](c *Client, name func(in In) string, fn func(ctx context.Context, in In) (Out, error), opts ...Option) func(ctx context.Context, in In) (Out, error) {
	return func(ctx context.Context, in In) (Out, error) {
		if fn == nil {
			return DoValue[Out](ctx, c.Mutex(name(in), opts...), nil) // returns the error for a nil function
		}
		return DoValue(ctx, c.Mutex(name(in), opts...), func(ctx context.Context) (Out, error) { return fn(ctx, in) })
	}
}

// Lead runs fn on one host of a servers at a time: the leader. Call it on every host, with the same lock.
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

// validateArgs returns an error if there is no lock or no function.
func validateArgs(op string, l Locker, noFunction bool) error {
	switch v := reflect.ValueOf(l); {
	case !v.IsValid(), v.Kind() == reflect.Pointer && v.IsNil(): // such as a *Mutex that was never set
		return invalidError(op, "", "the lock is nil: pass one, such as client.Mutex(name)")
	case noFunction:
		return invalidError(op, "", "the function is nil")
	}
	return nil
}

// runUnderLease runs fn under the lease, and then releases the lock. If the lease is already over, it does not runUnderLease fn.
func runUnderLease(ctx context.Context, lease *Lease, fn func(ctx context.Context) error) (ran bool, err error) {
	lease = lease.orNone() // the Locker may not be ours, and return nil
	scope := newScope(ctx, lease)
	scope.goroutine = goroutineID()
	fnCtx, stop := context.WithCancelCause(scope)
	returned, err := lease.beginWork(stop)
	if err != nil {
		stop(nil)
		return false, err
	}
	defer returned()
	defer func() { // also if fn panics
		stop(nil) // goroutines that fn has left running end before somebody else gets the lock
		err = combineErrors(err, lease.Release(ctx))
	}()
	return true, fn(fnCtx)
}

// combineErrors combines the errors of a function and of the release after it.
func combineErrors(returned, released error) error {
	switch {
	case released == nil, errors.Is(released, ErrReleased): // the function has released the lock itself
		return returned
	case returned == nil:
		return released
	case !errors.Is(released, ErrLeaseLost):
		return errors.Join(returned, released)
	case errors.Is(returned, ErrLeaseLost): // the function knows of the loss
		return returned
	default:
		return &lostError{released, returned}
	}
}

// lostError is the loss of a lease, and the error that the function returned. It matches both. But it does not match
// the cancellation that the loss has caused, as programs that ignore cancellations must not miss the loss.
type lostError struct{ loss, returned error }

func (e *lostError) Error() string {
	return fmt.Sprintf("%v; the function returned: %v", e.loss, e.returned)
}

func (e *lostError) Unwrap() error { return e.loss }

func (e *lostError) Is(target error) bool {
	return target != context.Canceled && errors.Is(e.returned, target)
}

func (e *lostError) As(target any) bool { return errors.As(e.returned, target) }

// beginWork marks that a function runs under the lease, until returned is called. When the lease ends, stop ends the
// function's context. The lease extends itself from now on, unless the options say otherwise. If the lease is already
// over or the client is closed, beginWork returns the reason as an error, and the function must not run.
func (l *Lease) beginWork(stop context.CancelCauseFunc) (returned func(), err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.endErr != nil {
		return nil, l.endedErrorLocked("do")
	}
	if l.client.isClosed() { // Shutdown may already be releasing the lease as one without a function
		return nil, &Error{Op: "do", Name: l.spec.name, causes: []error{ErrClosed}}
	}
	if l.spec.config.autoExtend == nil {
		l.startRenewing()
	}
	end, working := l.cancel, make(chan struct{})
	l.cancel = func(cause error) {
		end(cause)
		stop(cause)
	}
	l.workDone = working
	l.client.pending.add(l)
	return func() {
		l.client.pending.remove(l)
		close(working)
	}, nil
}
