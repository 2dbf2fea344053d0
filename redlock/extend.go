package redlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

// Extend makes the lease last for ttl from now. If masters do not answer, it tries again until the lease is over or ctx
// ends. On success a majority of the masters has extended the lock. The token stays the same. If ttl is shorter than
// what was left, the lease ends earlier, but the lock may stay taken for as long as before.
//
// On failure the lease lasts no longer than before. The error matches
//
//   - ErrLeaseLost if the lease is over,
//   - ErrReleased or ErrClosed if you have released the lock or closed the client,
//   - ErrNoQuorum if too few masters answer,
//   - the error of ctx if that ends first,
//   - ErrInvalid if ttl is below MinDuration or above MaxDuration.
func (l *Lease) Extend(ctx context.Context, ttl time.Duration) (err error) {
	l = l.orNone()
	tell := l.spec.beginCall(ctx, "Extend", ttl)
	defer func() { tell(nil, err) }()
	return l.extend(ctx, ttl)
}

// extend is Extend without the witness.
func (l *Lease) extend(ctx context.Context, ttl time.Duration) error {
	if problem := checkDuration("Extend", ttl); problem != "" {
		return invalidError("extend", l.spec.name, "%s", problem)
	}
	l.client.config.warnIfLong(ttl)
	ttl = ttl.Truncate(time.Millisecond)
	var last *Error
	for {
		retry, err := l.extendOnce(ctx, ttl)
		if err == nil || !retry {
			return err
		}
		errors.As(err, &last)
		if !l.client.sleep(ctx, extendRetryDelay(l.spec.config.interval, l.Validity())) {
			causes := []error{ErrClosed}
			if !l.client.isClosed() {
				causes = causesOf(ctx)
			}
			failure := *last // a copy, as observers may have the original
			failure.causes = slices.Concat(causes, last.causes)
			return &failure
		}
	}
}

// extendOnce asks the masters once. retry says whether another attempt may succeed.
func (l *Lease) extendOnce(ctx context.Context, ttl time.Duration) (retry bool, err error) {
	if err := l.beginOp(ctx, "extend"); err != nil {
		return false, err
	}
	x := l.sendExtension(ttl)
	res := x.Wait(ctx)
	if l.client.engine.Reconnect(res) && l.Validity() > 0 {
		x = l.sendExtension(ttl)
		res = x.Wait(ctx)
	}
	return l.finishExtension(ctx, x, res)
}

// sendExtension asks the masters for an extension. The caller has the turn.
func (l *Lease) sendExtension(ttl time.Duration) *quorum.Extension {
	l.shortenDeadline(ttl)
	return l.claim.Extend(ttl)
}

// finishExtension applies the result of an extension, tells the observers, and gives the turn back.
func (l *Lease) finishExtension(ctx context.Context, x *quorum.Extension, res quorum.Result) (retry bool, err error) {
	defer l.endOp()
	defer func() { l.emitExtension(x, res, err) }()
	l.recordExtension(res)
	if res.Won() {
		l.applyExtension(res)
		return false, l.checkHeld("extend")
	}
	return !res.Interrupted && !res.Refuted() && !isPermanent(res), l.handleFailedRound(ctx, "extend", res)
}

// emitExtension tells the observers how an extension has ended. If the lease is over, they know already.
func (l *Lease) emitExtension(x *quorum.Extension, res quorum.Result, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.endErr != nil {
		return
	}
	left := max(0, l.remaining())
	l.emit(func(a Acquisition, now time.Time) Event {
		return ExtendEvent{Acquisition: a, Time: now, Took: now.Sub(x.Began()), Left: left, Votes: l.spec.eventVotes(res), Err: err}
	})
	switch {
	case err == nil:
		l.renewal.atRisk = false
	case l.renewal.auto && !l.renewal.atRisk && left < l.spec.config.ttl/3:
		l.renewal.atRisk = true
		l.emit(func(a Acquisition, now time.Time) Event {
			return RiskEvent{Acquisition: a, Time: now, Left: left, Err: err}
		})
	}
}

// recordExtension counts extensions that failed because too few masters answered. They may explain a later loss.
func (l *Lease) recordExtension(res quorum.Result) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case res.Won():
		l.renewal.failures, l.renewal.lastVotes = 0, nil
	case !res.Interrupted && !res.Refuted():
		l.renewal.failures++
		l.renewal.lastVotes = res.Votes
	}
}

// expiryCauses says why the lease's time has run out. Often nobody has answered its extensions. The caller holds mu.
func (l *Lease) expiryCauses() (votes []node.Vote, causes []error) {
	why := "its time ran out"
	if stood := l.client.scheduler.LastStall(); stood >= time.Second {
		why += fmt.Sprintf(" while this process was paused for %v", stood.Round(time.Millisecond))
	}
	switch most := l.spec.config.maxHold; {
	case most > 0 && l.client.clock.Since(l.acquireStart) >= most:
		return nil, []error{fmt.Errorf("%w: the maximum hold of %v was reached", ErrLeaseLost, most)}
	case l.renewal.failures > 0:
		return l.renewal.lastVotes, []error{fmt.Errorf("%w: %s, and the last %d extensions had failed", ErrLeaseLost, why, l.renewal.failures), ErrNoQuorum}
	default:
		return nil, []error{fmt.Errorf("%w: %s", ErrLeaseLost, why)}
	}
}

// shortenDeadline moves the deadline to ttl from now if this is earlier. It comes before the request to the masters. So the
// lease never lasts longer than the last request says, whatever happens to the answers.
func (l *Lease) shortenDeadline(ttl time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if span := l.client.engine.MaxValidity(ttl); span < l.span-l.client.clock.Since(l.start) {
		l.setDeadline(l.client.clock.Now(), span)
	}
}

// setDeadline sets the deadline, and makes sure that the next automatic extension comes earlier. The caller holds mu.
func (l *Lease) setDeadline(start drift.Instant, span time.Duration) {
	l.start, l.span = start, span
	if l.renewal.auto {
		l.renewal.delay = min(l.renewal.delay, l.client.clock.Since(l.renewal.began)+span/3)
	}
	l.reschedule()
}

// applyExtension sets the deadline of a successful extension. If the old deadline has passed meanwhile, the lease stays over.
func (l *Lease) applyExtension(res quorum.Result) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.endErr == nil && l.remaining() > 0 {
		l.setDeadline(res.Start, res.Validity)
	}
}
