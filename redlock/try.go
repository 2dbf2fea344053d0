package redlock

import (
	"context"
	"time"

	"github.com/redquorum/locks/internal/quorum"
)

// try makes one attempt. It tries again, within the node timeout, only if no single holder has a majority: otherwise
// several callers could split a free lock, and all of them would go away without it.
func (t *target) try(ctx context.Context) (lease *Lease, err error) {
	c := t.begin(ctx, "TryAcquire")
	if err := t.enter(ctx); err != nil {
		c.end(nil, err)
		return nil, err
	}
	defer t.client.engine.Leave()
	defer func() { c.end(lease, err) }()
	lease, res, err := t.attempt(ctx, &c, nil)
	if lease != nil || err != nil {
		return lease, err
	}
	if res.Interrupted {
		return nil, t.gaveUp(ctx, ctx, res)
	}
	if !split(res, t.inOrder()) {
		return nil, t.lost(res)
	}
	return t.tryAgain(&c, res, t.config.limit-time.Since(c.began))
}

// tryAgain repeats an attempt that nobody can have won, while there is time left.
func (t *target) tryAgain(c *call, last quorum.Result, left time.Duration) (*Lease, error) {
	ctx := c.ctx
	within, cancel := context.WithTimeout(ctx, left)
	defer cancel()
	for attempt := 1; split(last, t.inOrder()) && t.client.pause(within, splitDelay(attempt, last, t.client.chance)); attempt++ {
		lease, res, err := t.attempt(within, c, nil)
		if lease != nil || err != nil {
			return lease, err
		}
		if res.Interrupted {
			break
		}
		last = res
	}
	if ctx.Err() != nil || t.client.isClosed() {
		return nil, t.gaveUp(ctx, ctx, last)
	}
	return nil, t.lost(last)
}

// attempt makes one attempt for c, and for w unless that is nil. It ends when waiting ends. If the attempt was lost, it
// returns neither a lease nor an error.
func (t *target) attempt(waiting context.Context, c *call, w *waiter) (*Lease, quorum.Result, error) {
	lease, res, err := t.attemptOnce(waiting, c, w)
	if lease != nil || err != nil || !res.VoteSoon() {
		return lease, res, err
	}
	if !t.client.engine.Meet(waiting, t.config.limit) || t.client.isClosed() {
		res.Interrupted = true // the masters would have voted soon, so this is no outage
		return nil, res, nil
	}
	return t.attemptOnce(waiting, c, w)
}

// lost returns the error of an attempt that was lost.
func (t *target) lost(res quorum.Result, more ...error) error {
	e := t.fail(res.Votes, append([]error{class(res)}, more...)...)
	switch {
	case res.Late:
		e.reason = "the masters took so long to answer that nothing was left of the TTL"
	case permanent(res):
		e.reason = "trying again cannot help"
	}
	return e
}
