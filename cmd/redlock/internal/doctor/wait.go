package doctor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/internal/await"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/redlock"
)

// votePollInterval is the time between health checks of doctor --wait.
const votePollInterval = 500 * time.Millisecond

// noGuardNote explains the limit of --wait without the restart guard.
const noGuardNote = `note: these settings do not turn the restart guard on, so doctor can neither start nor end a quarantine
  If your clients use it, add --restart-guard on and their --max-ttl. Otherwise add --restart-guard off.`

// awaitVoting blocks until all masters vote, and fails if a further restart would spread a leftover lock.
func (o *options) awaitVoting(ctx context.Context, out io.Writer, progress *progress) error {
	client, err := o.openWaitClient()
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	ctx, cancel := context.WithTimeout(ctx, o.wait)
	defer cancel()
	var last *cli.Survey
	err = o.pollVoting(ctx, out, progress, func() ([]leftover, error) {
		last = o.Survey(ctx, client)
		return o.checkVoting(ctx, client, last)
	})
	if o.RestartGuard == env.Auto && !last.WantsGuard && !last.IsSlotted() {
		fmt.Fprintln(out, noGuardNote)
	}
	return err
}

// pollVoting repeats check until it finds no problem, it finds the same leftover twice, or ctx is done.
func (o *options) pollVoting(ctx context.Context, out io.Writer, progress *progress, check func() ([]leftover, error)) error {
	var suspects []leftover
	var problem error
	for {
		leftovers, err := check()
		progress.show(err)
		switch {
		case err == nil && len(leftovers) == 0:
			fmt.Fprintln(out, allVote(len(o.Endpoints)))
			return nil
		case slices.ContainsFunc(leftovers, func(l leftover) bool { return slices.Contains(suspects, l) }):
			// Seen twice, it is not merely being acquired or released.
			return o.failWait(out, progress, leftovers, errLeftover)
		case ctx.Err() != nil && problem != nil: // an interrupted check knows less than the one before
		case err == nil:
			suspects, problem = leftovers, errLeftover
		default:
			suspects, problem = leftovers, fmt.Errorf("not all masters vote after %v: %w", o.wait, err)
		}
		if !await.Sleep(votePollInterval, ctx.Done(), nil) {
			return o.failWait(out, progress, suspects, problem)
		}
	}
}

func (o *options) failWait(out io.Writer, progress *progress, leftovers []leftover, problem error) error {
	progress.show(nil)
	printFindings(out, describeLeftovers(leftovers, len(o.Endpoints)))
	return &cli.ExitError{Code: int(failure), Err: problem}
}

func allVote(masters int) string {
	if masters == 1 {
		return "The master votes."
	}
	return fmt.Sprintf("All %d masters vote.", masters)
}

var errLeftover = errors.New("all masters vote, but restart or add none while a long lock is on a minority of them")

// openWaitClient keeps the restart guard on if the settings ask for it, because a quarantine may not start until a
// guarded client contacts the master. Otherwise the clients' WithMaxTTL is unknown, and no guess must be recorded.
func (o *options) openWaitClient() (*redlock.Client, error) {
	if o.WantsRestartGuard() {
		return o.OpenClient()
	}
	return o.OpenInspector()
}

// checkVoting returns the leftover locks if all masters vote, and otherwise the problem of the first that does not.
func (o *options) checkVoting(ctx context.Context, client *redlock.Client, s *cli.Survey) ([]leftover, error) {
	if s.Nodes == nil {
		return nil, errors.New("no master has answered")
	}
	if i := slices.IndexFunc(s.Nodes, func(h redlock.NodeHealth) bool { return !h.Votes() }); i >= 0 {
		return nil, fmt.Errorf("%s: %s", s.Nodes[i].Node, s.FormatVoting(i))
	}
	return findLeftovers(ctx, client, s.Nodes, o.MaxTTL)
}
