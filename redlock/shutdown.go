package redlock

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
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
	c.config.logs.Flush(ctx)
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

// pendingWork tracks what Shutdown must account for after a lease has ended and left the agenda.
type pendingWork struct {
	mu       sync.Mutex          // acquired after Lease.mu
	running  map[*Lease]struct{} // leases whose Do has not returned
	failures []error             // of calls to Release that failed during Shutdown
}

func (p *pendingWork) add(l *Lease) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running[l] = struct{}{}
}

func (p *pendingWork) remove(l *Lease) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.running, l)
}

// appendRunning appends the running leases that held does not contain yet.
func (p *pendingWork) appendRunning(held []*Lease) []*Lease {
	p.mu.Lock()
	defer p.mu.Unlock()
	ended := maps.Clone(p.running)
	for _, l := range held {
		delete(ended, l)
	}
	return slices.AppendSeq(held, maps.Keys(ended))
}

func (p *pendingWork) recordFailure(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failures = append(p.failures, err)
}

func (p *pendingWork) failedReleases() []error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.failures)
}
