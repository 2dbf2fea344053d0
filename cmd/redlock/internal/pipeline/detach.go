package pipeline

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/internal/await"
	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/redlock"
)

const (
	// repairTime is how long redlock lock tries to store its lock on a master. One that has just restarted needs a second.
	repairTime    = 2 * time.Second
	retryInterval = 20 * time.Millisecond
)

// detach extends the lease of h to --for, and returns its handle. No client stays open to repair or copy the lock, so it
// warns of masters that lack it or would forget it.
func (o *lockOptions) detach(ctx context.Context, client *redlock.Client, lease *redlock.Lease, h *hold) (string, error) {
	if err := lease.Extend(ctx, o.duration); err != nil {
		return "", err
	}
	var probe sync.WaitGroup // concurrent, so that a hung master costs only one node timeout
	if o.duration > o.MaxTTL && !o.Quiet {
		probe.Go(func() { o.warnIfVolatile(ctx, client) })
	}
	lacking := o.repair(ctx, lease, h)
	probe.Wait()
	for _, n := range lacking {
		if !o.Quiet && ctx.Err() == nil {
			cli.PrintWarning(o.Stderr, "%s has not stored the lock, which reduces fault tolerance: run redlock doctor", n.Node)
		}
	}
	return lease.Detach(ctx)
}

// repair repeats the extension until every master that answers has the lock. If it gives up, it returns the masters that
// still lack the lock, which may be full or have missed an earlier unlock. An outage is no error: the lock could not be
// released, so the caller needs its handle.
func (o *lockOptions) repair(ctx context.Context, lease *redlock.Lease, h *hold) []redlock.NodeStatus {
	start, limit := time.Now(), repairTime
	for {
		lacking := h.lackingMasters(ctx)
		if len(lacking) == 0 {
			return nil
		}
		if slices.ContainsFunc(lacking, hasRivalAttempt) {
			limit = repairTime + cli.DefaultTTL
		}
		await.Sleep(retryInterval, ctx.Done(), nil)
		isOverdue := time.Since(start) > limit
		if err := o.extendAgain(ctx, lease); err != nil || isOverdue {
			break
		}
	}
	return h.lackingMasters(ctx)
}

// extendAgain extends the lease with a timeout. In an outage, Extend would otherwise retry for all of --for.
func (o *lockOptions) extendAgain(ctx context.Context, lease *redlock.Lease) error {
	ctx, cancel := context.WithTimeout(ctx, o.TTL)
	defer cancel()
	return lease.Extend(ctx, o.duration)
}

// hasRivalAttempt reports whether a master has a lock that expires soon, even if its owner was killed.
func hasRivalAttempt(n redlock.NodeStatus) bool {
	return slices.ContainsFunc(n.Holders, func(rival redlock.Holder) bool { return 0 <= rival.TTL && rival.TTL <= cli.DefaultTTL })
}

func (o *lockOptions) warnIfVolatile(ctx context.Context, client *redlock.Client) {
	nodes, _, _ := bridge.Redlock.Probe(ctx, client) // a master that does not reply reports nothing
	if volatile := cli.VolatileMasters(nodes); len(volatile) > 0 {
		cli.PrintWarning(o.Stderr, "no persistence on %s, so restarts can give this lock two holders: run %s",
			strings.Join(volatile, ", "), cli.EnablePersistence)
	}
}
