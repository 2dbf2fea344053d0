package run

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/redlock"
)

// quarantinePollInterval is the longest time between attempts during a quarantine, which can end early.
const quarantinePollInterval = time.Second

// tryAfterQuarantine is TryAcquire, except that it waits while only quarantines prevent a quorum. A quarantine starts
// with the first client after a restart, so a rare job would otherwise fail on every host, hours after that restart.
func (o *options) tryAfterQuarantine(
	ctx context.Context, client *redlock.Client, locker redlock.Locker,
) (*redlock.Lease, error) {
	for announced := false; ; announced = true {
		lease, err := locker.TryAcquire(ctx)
		if !errors.Is(err, redlock.ErrNoQuorum) {
			return lease, err
		}
		remaining, reachable := remainingQuarantine(ctx, client)
		switch {
		case !reachable:
			return nil, err
		case remaining == 0: // it may have ended since the attempt
			return locker.TryAcquire(ctx)
		case !announced:
			cli.PrintError(o.stderr, fmt.Errorf("waiting up to %s for the restart guard: "+
				"a master is quarantined, because it is new, has restarted or has lost its data", cli.FormatDuration(remaining)))
		}
		select {
		case <-time.After(min(remaining, quarantinePollInterval)):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// remainingQuarantine returns the time until no master is quarantined, or 0 if a quorum already votes. It also reports
// whether every master is reachable.
func remainingQuarantine(ctx context.Context, client *redlock.Client) (remaining time.Duration, reachable bool) {
	nodes, err := client.Health(ctx)
	for _, h := range nodes {
		if h.Err != nil {
			return 0, false
		}
		if err != nil {
			remaining = max(remaining, h.Silent)
		}
	}
	return remaining, true
}
