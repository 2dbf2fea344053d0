package redlock

import (
	"context"
	"slices"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
	"github.com/redquorum/locks/internal/waitq"
)

// A try that keeps meeting new competitors retries beyond its deadline, within both of these limits.
const (
	maxContestedAttempts = 12
	maxContestedTimeouts = 20 // node timeouts since the call
)

// tryAcquire makes attempts until one wins or shows that the lock is taken. If it gave up after a split vote, all competing
// callers could leave a free lock (I9).
func (t *lockSpec) tryAcquire(ctx context.Context) (lease *Lease, err error) {
	c := t.beginAcquire(ctx, "TryAcquire")
	if err := t.beginOp(ctx); err != nil {
		c.end(nil, err)
		return nil, err
	}
	defer t.client.engine.EndOp()
	defer func() { c.end(lease, err) }()
	var deadline time.Time
	seen := holderSet{}
	for attempt := 1; ; attempt++ {
		lease, res, err := t.attempt(ctx, &c, nil)
		switch {
		case lease != nil || err != nil:
			return lease, err
		case res.Interrupted:
			return nil, t.interruptedError(ctx, ctx, res)
		case t.isFinal(res, seen):
			return nil, t.attemptError(res)
		case attempt == 1:
			deadline = t.splitDeadline(c.began, res)
		}
		until := deadline
		if contested := seen.add(res.Votes); contested && attempt < maxContestedAttempts {
			until = c.began.Add(maxContestedTimeouts * t.config.timeout)
		}
		delay := min(waitq.TryDelay(attempt, res, t.client.rand), time.Until(until)-res.RoundTrip)
		if delay <= 0 {
			return nil, t.tryTimeoutError(res)
		}
		if !t.client.sleep(ctx, delay) {
			return nil, t.interruptedError(ctx, ctx, res)
		}
	}
}

// holderSet has the holders that refusals have named. Every attempt has a new holder id, so a new name indicates a live
// competitor, and a repeated one a lease or a leftover.
type holderSet map[string]bool

// add adds the holders that votes name. It reports whether there are new ones, whose rollback would leave a quorum free.
func (s holderSet) add(votes []node.Vote) (contested bool) {
	var competitors []string
	winnable := 0
	for _, v := range votes {
		if v.Verdict == node.Unknown || v.Reason == node.Held && s[v.Holder] {
			continue
		}
		winnable++
		if v.Reason == node.Held {
			competitors = append(competitors, v.Holder)
		}
	}
	for _, holder := range competitors {
		s[holder] = true
	}
	return len(competitors) > 0 && winnable >= quorum.Size(len(votes))
}

// tryTimeoutError returns the error of a try whose last attempt was not final. A reservation that persists is evidence of
// waiters; anything else is undecided.
func (t *lockSpec) tryTimeoutError(last quorum.Result) error {
	if t.isFair() {
		return t.acquireError(last.Votes, ErrUndecided)
	}
	return t.attemptError(last)
}

// isFinal reports whether a try ends with the failed attempt res. seen has the holders that it met before.
func (t *lockSpec) isFinal(res quorum.Result, seen holderSet) bool {
	if res.Split() {
		return false
	}
	if res.Unreachable() || res.Late {
		return true
	}
	votes := slices.Clone(res.Votes)
	for i, v := range votes {
		switch {
		case v.Reason == node.Ahead && !t.isFair(): // only a brief reservation, for a waiter that may be gone
			votes[i].Reason = 0
		case v.Shared && t.primitive == node.Semaphore: // competing attempts can fill a master too, but they do not stay
			votes[i].Shared = seen[v.Holder]
		}
	}
	return quorum.Taken(votes)
}

// splitDeadline returns until when a try waits for the holders that refused its first attempt to roll back.
func (t *lockSpec) splitDeadline(began time.Time, first quorum.Result) time.Time {
	if slices.ContainsFunc(first.Votes, func(v node.Vote) bool { return v.Verdict == node.Unknown }) {
		return time.Now().Add(2 * t.config.timeout) // a competitor may wait a whole timeout for that master
	}
	return began.Add(t.config.timeout)
}

// attempt makes one attempt for c, and for w unless that is nil. It ends when waiting ends. If the attempt was lost, it
// returns neither a lease nor an error. It repeats an attempt that failed on stale connections, or on masters that are
// about to leave quarantine.
func (t *lockSpec) attempt(waiting context.Context, c *acquireCall, w *waitq.Waiter) (*Lease, quorum.Result, error) {
	lease, res, err := t.attemptOnce(waiting, c, w)
	if t.client.engine.Reconnect(res) {
		first := res
		if lease, res, err = t.attemptOnce(waiting, c, w); res.Interrupted {
			res.Votes = first.Votes // they name the cause
		}
	}
	if lease != nil || err != nil || !res.QuarantineEndsSoon() {
		return lease, res, err
	}
	if !t.client.engine.AwaitQuarantine(waiting, t.config.timeout) || t.client.isClosed() {
		res.Interrupted = true // the masters would have voted soon, so this is no outage
		return nil, res, nil
	}
	return t.attemptOnce(waiting, c, w)
}

// attemptError returns the error of an attempt that was attemptError.
func (t *lockSpec) attemptError(res quorum.Result, more ...error) error {
	e := t.acquireError(res.Votes, append([]error{errorClass(res)}, more...)...)
	switch {
	case res.Late:
		e.reason = "the masters took so long to answer that nothing was left of the TTL"
	case isPermanent(res):
		e.causes = append(e.causes, errPermanent)
	}
	return e
}
