package redlock

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// maxShutdownReleases is the maximum number of locks that Shutdown releases at the same time.
	maxShutdownReleases = 1024
	// flushTimeout is how long Shutdown waits for observers and the logger, whatever its context says. detach waits as long.
	flushTimeout = 2 * time.Second
)

// Close is Shutdown with a time limit of twice the node timeout (WithNodeTimeout). That is 1 s by default.
func (c *Client) Close() error {
	if c.config == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*c.config.timeout())
	defer cancel()
	return c.Shutdown(ctx)
}

// Shutdown ends all that the client does:
//
//   - Callers that wait for a lock get ErrClosed.
//   - The contexts of functions in Do and TryDo end with the cause ErrClosed. Shutdown waits until the functions have
//     returned, including those that have lost their lock. The others keep their locks until then.
//   - Leases from Acquire and TryAcquire are released at once. So first stop the code that works under them.
//   - Connections that the client has opened are closed. Clients that you gave to New stay open.
//
// It returns nil if all locks were released and all functions have returned. Otherwise the error names each lock whose
// function was still running when ctx ended, or whose release the masters did not confirm. Such a lock may stay taken
// until its TTL has passed. The error matches that of ctx, or ErrNoQuorum.
//
// Observers and the logger get all events before Shutdown returns. If one of them hangs, Shutdown waits for two
// seconds.
//
// The client is closed from the first call on, whatever the result. A second call waits for the first and returns nil,
// or the error of its own ctx if that ends first.
func (c *Client) Shutdown(ctx context.Context) error {
	if c.config == nil { // a zero Client has nothing to end
		return nil
	}
	if c.shutdown.Swap(true) {
		return c.awaitShutdown(ctx)
	}
	defer close(c.ended)
	close(c.closed)
	errs := endLeases(ctx, c.pending.appendRunning(c.scheduler.Close()))
	c.drain(ctx)
	errs = append(errs, c.pending.failedReleases()...)
	c.waiters.Close()
	errs = append(errs, c.engine.Stop())
	c.flushEvents()
	if err := errors.Join(errs...); err != nil {
		return &Error{Op: "shutdown", causes: []error{err}, reason: "locks that were not released expire with their TTL"}
	}
	return nil
}

// awaitShutdown waits for the first Shutdown.
func (c *Client) awaitShutdown(ctx context.Context) error {
	select {
	case <-c.ended:
	case <-ctx.Done():
		select {
		case <-c.ended: // both have happened, and select has chosen at random
		default:
			return &Error{Op: "shutdown", causes: causesOf(ctx), reason: "an earlier Shutdown has not returned yet"}
		}
	}
	return nil
}

// endLeases ends the leases of a client that closes. It begins with those that have no function in Do. It returns an
// error, or nil, for each lease.
func endLeases(ctx context.Context, held []*Lease) []error {
	errs := make([]error, len(held))
	working := make([]<-chan struct{}, len(held))
	for i, l := range held {
		working[i] = l.cancelWork(ctx)
	}
	var g errgroup.Group
	g.SetLimit(maxShutdownReleases)
	for i, l := range held {
		if working[i] == nil {
			g.Go(func() error {
				errs[i] = l.releaseAtShutdown(ctx)
				return nil
			})
		}
	}
	_ = g.Wait() // errs has all errors, not only the first
	for i, l := range held {
		if working[i] != nil {
			errs[i] = l.awaitWork(ctx, working[i])
		}
	}
	return errs
}

// drain waits for operations that are under way. All of them end within a few node timeouts, except those that use the
// user's own Redis clients.
func (c *Client) drain(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 4*c.config.timeout())
	defer cancel()
	c.engine.Drain(ctx)
}

// flushEvents waits until observers and the logger have got everything, but not for long. One of them may hang, or be the one
// that closes the client.
func (c *Client) flushEvents() {
	ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	c.observers.flush(ctx)
	c.log.lines.Flush(ctx)
}
