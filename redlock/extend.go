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
	tell := l.target.announce(ctx, "Extend", ttl)
	defer func() { tell(nil, err) }()
	return l.extend(ctx, ttl)
}

// extend is Extend without the witness.
func (l *Lease) extend(ctx context.Context, ttl time.Duration) error {
	if problem := outside("Extend", ttl); problem != "" {
		return invalid("extend", l.target.name, "%s", problem)
	}
	l.client.config.warnLong(ttl)
	ttl = ttl.Truncate(time.Millisecond)
	var last *Error
	for {
		retry, err := l.extendOnce(ctx, ttl)
		if err == nil || !retry {
			return err
		}
		errors.As(err, &last)
		if !l.client.pause(ctx, retryPause(l.target.config.interval, l.Validity())) {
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
	if err := l.begin(ctx, "extend"); err != nil {
		return false, err
	}
	x := l.ask(ttl)
	res := x.Wait(ctx)
	if l.client.engine.Reconnect(res) && l.Validity() > 0 {
		x = l.ask(ttl)
		res = x.Wait(ctx)
	}
	return l.conclude(ctx, x, res)
}

// ask asks the masters for an extension. The caller has the turn.
func (l *Lease) ask(ttl time.Duration) *quorum.Extension {
	l.shorten(ttl)
	return l.claim.Extend(ttl)
}

// conclude applies the result of an extension, tells the observers, and gives the turn back.
func (l *Lease) conclude(ctx context.Context, x *quorum.Extension, res quorum.Result) (retry bool, err error) {
	defer l.done()
	defer func() { l.tellExtension(x, res, err) }()
	l.count(res)
	if res.Won() {
		l.prolong(res)
		return false, l.check("extend")
	}
	return !res.Interrupted && !res.Refuted() && !permanent(res), l.failed(ctx, "extend", res)
}

// tellExtension tells the observers how an extension has ended. If the lease is over, they know already.
func (l *Lease) tellExtension(x *quorum.Extension, res quorum.Result, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.over != nil {
		return
	}
	left := max(0, l.rest())
	l.tell(func(a Acquisition, now time.Time) Event {
		return ExtendEvent{Acquisition: a, Time: now, Took: now.Sub(x.Began()), Left: left, Votes: l.target.answers(res), Err: err}
	})
	switch {
	case err == nil:
		l.renewal.atRisk = false
	case l.renewal.auto && !l.renewal.atRisk && left < l.target.config.ttl/3:
		l.renewal.atRisk = true
		l.tell(func(a Acquisition, now time.Time) Event {
			return RiskEvent{Acquisition: a, Time: now, Left: left, Err: err}
		})
	}
}

// count counts extensions that failed because too few masters answered. They may explain a later loss.
func (l *Lease) count(res quorum.Result) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case res.Won():
		l.renewal.vain, l.renewal.answers = 0, nil
	case !res.Interrupted && !res.Refuted():
		l.renewal.vain++
		l.renewal.answers = res.Votes
	}
}

// expiry says why the lease's time has run out. Often nobody has answered its extensions. The caller holds mu.
func (l *Lease) expiry() (votes []node.Vote, causes []error) {
	why := "its time ran out"
	if stood := l.client.agenda.stood(); stood >= time.Second {
		why += fmt.Sprintf(" while this process was paused for %v", stood.Round(time.Millisecond))
	}
	switch most := l.target.config.maxHold; {
	case most > 0 && l.client.clock.Since(l.born) >= most:
		return nil, []error{fmt.Errorf("%w: the maximum hold of %v was reached", ErrLeaseLost, most)}
	case l.renewal.vain > 0:
		return l.renewal.answers, []error{fmt.Errorf("%w: %s, and the last %d extensions had failed", ErrLeaseLost, why, l.renewal.vain), ErrNoQuorum}
	default:
		return nil, []error{fmt.Errorf("%w: %s", ErrLeaseLost, why)}
	}
}

// shorten moves the deadline to ttl from now if this is earlier. It comes before the request to the masters. So the
// lease never lasts longer than the last request says, whatever happens to the answers.
func (l *Lease) shorten(ttl time.Duration) {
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
		l.renewal.pause = min(l.renewal.pause, l.client.clock.Since(l.renewal.began)+span/3)
	}
	l.arm()
}

// prolong sets the deadline of a successful extension. If the old deadline has passed meanwhile, the lease stays over.
func (l *Lease) prolong(res quorum.Result) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.over == nil && l.rest() > 0 {
		l.setDeadline(res.Start, res.Validity)
	}
}
