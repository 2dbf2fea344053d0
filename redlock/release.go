package redlock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

// Release frees the lock and ends the lease. It works even if ctx has ended, and ignores its deadline. With
// WithMinHold, the lock stays taken for the rest of the minimum.
//
// It returns nil if you have held the lock until now. Otherwise the error matches
//
//   - ErrLeaseLost if you had lost it before. If somebody else holds it now, they keep it.
//   - ErrNoQuorum if too few masters answered. The lock is free when its TTL has passed, or earlier: Release goes on
//     asking in the background.
//   - ErrReleased if it was released before. This does no harm.
//
// In every case the lease is over, and nothing extends it any more.
//
// Release returns when a majority of the masters has freed the lock. This normally takes one round trip, which
// WithNodeTimeout limits; on stale connections it is repeated once. If the lease is being extended, Release waits for
// that first. A client runs 512 releases at a time, and more have to wait.
func (l *Lease) Release(ctx context.Context) (err error) {
	l = l.orNone()
	endCall := l.spec.beginCall(ctx, "Release", l.spec.config.ttl)
	defer func() { endCall(nil, err) }()
	ctx = context.WithoutCancel(ctx)
	if err := l.beginOp(ctx, "release"); err != nil {
		return err
	}
	defer l.endOp()
	if !l.end(nil, ErrReleased) {
		return l.endedError("release")
	}
	err = l.releaseClaim(ctx)
	if errors.Is(err, ErrNoQuorum) && l.client.isClosed() {
		l.client.pending.recordFailure(err)
	}
	return err
}

// releaseClaim asks the masters to releaseClaim the lock of a lease that has just ended.
func (l *Lease) releaseClaim(ctx context.Context) error {
	began := time.Now()
	res := l.claim.Release(ctx, l.remainingMinHold())
	if l.client.engine.Reconnect(res) {
		// Only success counts: a missing lock proves no loss now, as the first release may have arrived.
		if again := l.claim.Release(ctx, l.remainingMinHold()); again.Won() {
			res = again
		}
	}
	var err error
	switch {
	case res.Won():
	case res.Refuted():
		err = l.roundError("release", res, ErrLeaseLost)
	case res.Interrupted:
		err = l.roundError("release", res, causesOf(ctx)...)
	default:
		e := l.roundError("release", res, ErrNoQuorum)
		e.reason = fmt.Sprintf("the lock is free after %v at the latest", l.claim.LongestTTL())
		err = e
	}
	l.emit(func(a Acquisition, now time.Time) Event {
		return ReleaseEvent{Acquisition: a, Time: now, Held: l.heldAt(began), Took: now.Sub(began), Votes: l.spec.eventVotes(res), Err: err}
	})
	return err
}

// remainingMinHold is how long the lock must stay taken after the end of the lease: see WithMinHold.
func (l *Lease) remainingMinHold() time.Duration {
	if l.spec.config.minHold == 0 {
		return 0
	}
	return max(0, l.spec.config.minHold-(l.client.clock.Since(l.acquireStart)-l.acquireTook))
}

// markLost ends the lease because it is lost, and logs this.
func (l *Lease) markLost(votes []node.Vote, causes ...error) {
	if l.client.engine.BeginOp() { // so that Shutdown waits until observers and the log know
		defer l.client.engine.EndOp()
	}
	if l.endAndReleaseAsync(votes, causes...) {
		l.emit(func(a Acquisition, now time.Time) Event {
			return LossEvent{Acquisition: a, Time: now, Held: l.heldAt(now), Err: l.endErr}
		})
		l.client.config.logs.Log(slog.LevelWarn, "redlock: lease lost", slog.String("name", abbreviate(l.spec.name)), slog.String("reason", strings.TrimPrefix(l.endErr.detail(), ErrLeaseLost.Error()+": ")))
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
	l.client.scheduler.Remove(&l.entry)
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
