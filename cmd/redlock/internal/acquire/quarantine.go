package acquire

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/internal/await"
	"github.com/redquorum/locks/internal/quorum"
	"github.com/redquorum/locks/redlock"
)

// quarantinePollInterval is the time between health checks. A quarantine can end before its announced time.
const quarantinePollInterval = 250 * time.Millisecond

// tryAfterQuarantine is TryAcquire, except that it waits while only quarantines prevent a quorum. A quarantine starts
// with the first client after a restart, so a rare job would otherwise fail on every host, hours after that restart.
func (o *Options) tryAfterQuarantine(
	ctx context.Context, client *redlock.Client, locker redlock.Locker,
) (*redlock.Lease, error) {
	lease, err := locker.TryAcquire(ctx)
	if !errors.Is(err, redlock.ErrNoQuorum) {
		return lease, err
	}
	limit := o.LongestQuarantine()
	switch remaining, reachable := timeToQuorum(ctx, client); {
	case !reachable:
		return nil, err
	case remaining > limit: // cron would start more and more jobs that wait
		return nil, fmt.Errorf("%w: a quarantine lasts another %s, which is too long for --max-ttl %v: run redlock doctor",
			redlock.ErrNoQuorum, cli.FormatDuration(remaining), o.MaxTTL)
	case remaining > 0:
		cli.PrintError(o.Stderr, fmt.Errorf("waiting up to %s for the restart guard: "+
			"a master is quarantined, because it is new, has restarted or has lost its data", cli.FormatDuration(remaining)))
		waitCtx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		awaitQuarantine(waitCtx, client) // the attempt reports what is still wrong
	}
	return locker.TryAcquire(ctx)
}

// awaitQuarantine blocks until a majority votes or ctx is done. Unlike WaitReady, it does not wait through an outage.
func awaitQuarantine(ctx context.Context, client *redlock.Client) {
	for await.Sleep(quarantinePollInterval, ctx.Done(), nil) {
		nodes, err := client.Health(ctx)
		if err == nil || !quorum.Majority(nodes, func(h redlock.NodeHealth) bool { return h.Votes() || h.Silent > 0 }) {
			return
		}
	}
}

// timeToQuorum returns how long quarantines prevent a quorum, and whether every master is reachable.
func timeToQuorum(ctx context.Context, client *redlock.Client) (remaining time.Duration, reachable bool) {
	nodes, _ := client.Health(ctx)
	var quarantines []time.Duration
	for _, h := range nodes {
		if h.Err != nil {
			return 0, false
		}
		quarantines = append(quarantines, h.Silent)
	}
	if len(nodes) == 0 { // ctx is done, which the next attempt reports
		return 0, true
	}
	return quorum.MajorityBy(quarantines), true
}
