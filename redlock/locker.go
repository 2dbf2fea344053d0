package redlock

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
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

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// runUnderLease runs fn under the lease, and then releases the lock. If the lease is already over, it does not runUnderLease fn.
func runUnderLease(ctx context.Context, lease *Lease, fn func(ctx context.Context) error) (ran bool, err error) {
	lease = lease.orNone() // the Locker may not be ours, and return nil
	scope := newScope(ctx, lease)
	scope.goroutine = goroutineID()
	within, stop := context.WithCancelCause(scope)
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
	return true, fn(within)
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
