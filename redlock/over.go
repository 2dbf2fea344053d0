package redlock

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

// markLost ends the lease because it is lost, and logs this.
func (l *Lease) markLost(votes []node.Vote, causes ...error) {
	if l.client.engine.BeginOp() { // so that Shutdown waits until observers and the log know
		defer l.client.engine.EndOp()
	}
	if l.endAndReleaseAsync(votes, causes...) {
		l.emit(func(a Acquisition, now time.Time) Event {
			return LossEvent{Acquisition: a, Time: now, Held: l.heldAt(now), Err: l.endErr}
		})
		l.client.log.Log(slog.LevelWarn, "redlock: lease lost", slog.String("name", abbreviate(l.spec.name)), slog.String("reason", strings.TrimPrefix(l.endErr.detail(), ErrLeaseLost.Error()+": ")))
	}
}

// endAndReleaseAsync ends the lease, and then frees what is left of the lock, without waiting for this. It returns false if the
// lease was already over.
func (l *Lease) endAndReleaseAsync(votes []node.Vote, causes ...error) bool {
	if !l.client.engine.BeginOp() { // before the context ends, as the code that this wakes may close the client
		return l.end(votes, causes...) // the client is closed, so nothing can be sent
	}
	if !l.end(votes, causes...) {
		l.client.engine.EndOp()
		return false
	}
	go func() {
		l.opSem <- struct{}{} // an operation that is under way ends within the node timeout
		l.claim.ReleaseAsync(l.remainingMinHold())
		l.endOp()
	}()
	return true
}

// end ends the lease for these causes. votes are the masters' answers, if they were asked. It returns false if the
// lease was already over.
func (l *Lease) end(votes []node.Vote, causes ...error) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.endErr != nil {
		return false
	}
	l.endErr = &Error{Op: "hold", Name: l.spec.name, Votes: l.spec.nodeVotes(votes), causes: causes}
	l.endedAt, l.renewal.auto = time.Now(), false
	l.cancel(l.endErr) // under mu, so that the context has ended as soon as the lease is over
	l.client.scheduler.Remove(l)
	return true
}

// checkHeld returns an error if the lease is over. It looks at the clock first, as the deadline may have passed since.
func (l *Lease) checkHeld(op string) error {
	if l.Validity() == 0 {
		l.onDue()
	}
	return l.endedError(op)
}

// endedError returns an error if the lease is over, otherwise nil.
func (l *Lease) endedError(op string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.endErr == nil {
		return nil
	}
	return l.endedErrorLocked(op)
}

// endedErrorLocked returns the error of op on a lease that is over. The caller holds mu.
func (l *Lease) endedErrorLocked(op string) error {
	err := *l.endErr
	err.Op = op
	return &err
}

// handleFailedRound returns the error of a round that was not won. If the round shows that the lock is lost, it ends the lease.
func (l *Lease) handleFailedRound(ctx context.Context, op string, res quorum.Result) error {
	if res.Refuted() {
		l.markLost(res.Votes, fmt.Errorf("%w: most masters have lost %s", ErrLeaseLost, l.spec.refusedNames(res.Votes)))
	} else if res.Interrupted {
		return l.roundError(op, res, causesOf(ctx)...)
	}
	if err := l.checkHeld(op); err != nil {
		return err
	}
	return l.roundError(op, res, ErrNoQuorum)
}

func (l *Lease) roundError(op string, res quorum.Result, causes ...error) *Error {
	return &Error{Op: op, Name: l.spec.name, Votes: l.spec.nodeVotes(res.Votes), causes: causes}
}
