package redlock

import (
	"context"
	"fmt"
	"time"
)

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

// cancelWork ends the context of the function that runs under the lease. It returns a channel that is closed when the
// function has returned, or nil if there is no function. The lease goes on. If the function itself calls Shutdown with
// its own context, it does not wait for itself.
func (l *Lease) cancelWork(closing context.Context) (returned <-chan struct{}) {
	for s := scopeOf(closing); s != nil; s = s.outer {
		if s.lease == l {
			return nil
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.workDone != nil {
		l.cancel(&Error{Op: "hold", Name: l.spec.name, causes: []error{ErrClosed}})
	}
	return l.workDone
}

// awaitWork waits until the function under the lease has returned and released the lock. If ctx ends first, the lock stays
// taken until its TTL has passed.
func (l *Lease) awaitWork(ctx context.Context, returned <-chan struct{}) error {
	select {
	case <-returned:
		return nil
	case <-ctx.Done():
	}
	select {
	case <-returned: // takes precedence if both are ready
		return nil
	default:
	}
	err := &Error{Op: "release", Name: l.spec.name, causes: causesOf(ctx)}
	if !l.end(nil, ErrClosed) {
		err.reason = "the lease has ended, but its function or its release has not returned"
		return err
	}
	err.reason = fmt.Sprintf("its function has not returned, so the lock stays taken for up to %v", l.claim.LongestTTL())
	l.emit(func(a Acquisition, now time.Time) Event {
		return ReleaseEvent{Acquisition: a, Time: now, Held: l.heldAt(now), Err: err}
	})
	return err
}
