package redlock

import (
	"context"
	"errors"
	"fmt"
	"time"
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
	tell := l.spec.beginCall(ctx, "Release", l.spec.config.ttl)
	defer func() { tell(nil, err) }()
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

// releaseAtShutdown releases the lock for Shutdown. It waits for answers until ctx ends. If the lease was lost before,
// this is no error.
func (l *Lease) releaseAtShutdown(ctx context.Context) error {
	if err := l.beginOp(ctx, "release"); err != nil {
		if !l.endAndReleaseAsync(nil, ErrClosed) {
			return nil
		}
		l.emit(func(a Acquisition, now time.Time) Event {
			return ReleaseEvent{Acquisition: a, Time: now, Held: l.heldAt(now), Err: err}
		})
		return err
	}
	defer l.endOp()
	if !l.end(nil, ErrClosed) {
		return nil
	}
	if err := l.releaseClaim(ctx); !errors.Is(err, ErrLeaseLost) {
		return err
	}
	return nil
}
