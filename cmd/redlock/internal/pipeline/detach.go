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
	repairTime     = 2 * time.Second
	repairInterval = 20 * time.Millisecond
)

// detach extends the lease of h to --for, and returns its handle. No client stays open to repair or copy the lock, so it
// warns of masters that lack it or would forget it.
func (o *lockOptions) detach(ctx context.Context, client *redlock.Client, lease *redlock.Lease, h *hold) (string, error) {
	var probe sync.WaitGroup // concurrent, so that a hung master costs only one node timeout
	if o.duration > o.MaxTTL && !o.Quiet {
		probe.Go(func() { o.warnIfVolatile(ctx, client) })
	}
	lacking, err := o.extendEverywhere(ctx, lease, h)
	probe.Wait()
	if err != nil {
		return "", err
	}
	for _, n := range lacking {
		if !o.Quiet {
			cli.PrintWarning(o.Stderr, "%s has not stored the lock, so fewer masters may fail: run redlock doctor", n.Node)
		}
	}
	return lease.Detach(ctx)
}

// extendEverywhere repeats the extension, which also repairs, until every master that answers has the lock. If it gives
// up, it returns the others, which may be full or have missed an earlier unlock.
func (o *lockOptions) extendEverywhere(ctx context.Context, lease *redlock.Lease, h *hold) ([]redlock.NodeStatus, error) {
	for start, limit := time.Now(), repairTime; ; await.Sleep(repairInterval, ctx.Done(), nil) {
		elapsed := time.Since(start)
		attempt, cancel := context.WithTimeout(ctx, o.TTL) // in an outage, Extend would retry for all of --for
		err := lease.Extend(attempt, o.duration)
		cancel()
		if err != nil {
			return nil, err
		}
		status, err := h.mutex.Inspect(ctx)
		if status == nil { // an outage is no failure now: the lock is held, and could not be released
			return nil, err
		}
		lacking := slices.DeleteFunc(status.Nodes, h.mayBeOn)
		if slices.ContainsFunc(lacking, hasRivalAttempt) {
			limit = repairTime + cli.DefaultTTL
		}
		if len(lacking) == 0 || elapsed > limit {
			return lacking, nil
		}
	}
}

// hasRivalAttempt reports whether a master has a lock that expires soon, even if its owner was killed.
func hasRivalAttempt(n redlock.NodeStatus) bool {
	return slices.ContainsFunc(n.Holders, func(rival redlock.Holder) bool { return 0 <= rival.TTL && rival.TTL <= cli.DefaultTTL })
}

func (o *lockOptions) warnIfVolatile(ctx context.Context, client *redlock.Client) {
	var volatile []string
	nodes, _, _ := bridge.Redlock.Probe(ctx, client) // the extension reports an outage
	for _, n := range nodes {
		if cli.IsVolatile(n) {
			volatile = append(volatile, n.Node)
		}
	}
	if len(volatile) > 0 {
		cli.PrintWarning(o.Stderr, "no persistence on %s, so restarts can give this lock two holders: run %s",
			strings.Join(volatile, ", "), cli.EnablePersistence)
	}
}
