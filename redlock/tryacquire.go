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

// tryAcquire makes attempts until one wins or shows that the lock is taken. If it gave up after a split vote, all
// competing callers could leave a free lock (I9).
func (ls *lockSpec) tryAcquire(ctx context.Context) (lease *Lease, err error) {
	c := ls.beginAcquire(ctx, "TryAcquire")
	if err := ls.beginOp(ctx); err != nil {
		c.end(nil, err)
		return nil, err
	}
	defer ls.client.engine.EndOp()
	defer func() { c.end(lease, err) }()
	var deadline, retriedAt time.Time
	limit := c.began.Add(maxContestedTimeouts * ls.config.timeout)
	seen, prolonged := holderSet{}, false
	for attempt := 1; ; attempt++ {
		lease, res, err := ls.attempt(ctx, &c, nil)
		if lease != nil || err != nil {
			return lease, err
		}
		held, queued := quorum.Conclusive(res.Votes, ls.primitive, seen)
		switch {
		case res.Interrupted && c.decided.Votes != nil && timedOut(ctx):
			return nil, ls.interruptedTryError(ctx, c.decided)
		case res.Interrupted:
			return nil, ls.interruptedTryError(ctx, res)
		case ls.isFinal(res, held, queued):
			return nil, ls.attemptError(res)
		case attempt == 1:
			deadline = ls.splitDeadline(c.began, res)
		case !prolonged && time.Since(retriedAt) >= ls.config.timeout:
			// The attempt kept its grants while it awaited a slow master, so its competitors may have given up.
			extra := min(2*max(ls.config.timeout, res.RoundTrip), time.Until(limit))
			deadline, prolonged = time.Now().Add(extra), true
		}
		until := deadline
		if contested := seen.add(res.Votes); contested && attempt < maxContestedAttempts {
			until = limit
		}
		delay := min(waitq.TryDelay(attempt, res, ls.client.config.rand), time.Until(until)-res.RoundTrip)
		if delay <= 0 {
			return nil, ls.tryTimeoutError(res, queued)
		}
		if !ls.client.sleep(ctx, delay) {
			return nil, ls.interruptedTryError(ctx, res)
		}
		retriedAt, c.decided = time.Now(), res
	}
}

// holderSet has the holders that refusals have named. Every attempt has a new holder ID, so a new name indicates a live
// competitor, and a repeated one a lease or a leftover.
type holderSet map[string]bool

// add adds the holders that votes name. It reports whether there are new ones, whose rollback would leave a quorum
// free.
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

// interruptedTryError returns the error of a try that Shutdown or ctx has ended. Its last attempt cannot show that the
// lock is taken, or it would have been final.
func (ls *lockSpec) interruptedTryError(ctx context.Context, last quorum.Result) error {
	if last.Unreachable() {
		return ls.interruptedError(ctx, ctx, last, ErrNoQuorum)
	}
	return ls.interruptedError(ctx, ctx, last, ErrUndecided)
}

// tryTimeoutError returns the error of a try whose last attempt was not final. It is undecided unless a majority still
// refused for waiters, as queued reports.
func (ls *lockSpec) tryTimeoutError(last quorum.Result, queued bool) error {
	if !queued {
		return ls.acquireError(last.Votes, ErrUndecided)
	}
	return ls.attemptError(last)
}

// isFinal reports whether a try ends with the failed attempt res. For held and queued, see [quorum.Conclusive].
func (ls *lockSpec) isFinal(res quorum.Result, held, queued bool) bool {
	if res.Split() {
		return false
	}
	if res.Unreachable() || res.Late {
		return true
	}
	// Ahead of an unfair caller, there is only a brief reservation for a waiter that may be gone.
	return held || queued && ls.isFair()
}

// splitDeadline returns until when a try waits for the holders that refused its first attempt to roll back.
func (ls *lockSpec) splitDeadline(began time.Time, first quorum.Result) time.Time {
	if slices.ContainsFunc(first.Votes, func(v node.Vote) bool { return v.Verdict == node.Unknown }) {
		return time.Now().Add(2 * ls.config.timeout) // a competitor may wait a whole timeout for that master
	}
	return began.Add(ls.config.timeout)
}
