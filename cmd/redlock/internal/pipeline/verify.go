package pipeline

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/durationflag"
	"github.com/redquorum/locks/internal/quorum"
	"github.com/redquorum/locks/redlock"
)

const verifyLong = `Check that HANDLE holds the mutex NAME, without extending or releasing it. Begin each
job that needs the lock with this: it may start late, or run again after the unlock.

Exit codes:
  0    HANDLE holds the lock for at least --min-left more
  64   invalid command line, or HANDLE is damaged or for another lock
  69   too few masters reply to tell
  124  HANDLE does not hold the lock, or not for long enough`

// VerifyCommand returns the subcommand verify.
func VerifyCommand() *cobra.Command {
	o, minLeft := &handleOptions{}, time.Duration(0)
	cmd := newCommand("verify --handle HANDLE [flags] NAME", "Check that a lock from redlock lock is still held", verifyLong,
		func(cmd *cobra.Command, name string) error {
			if minLeft < 0 {
				return cli.UsageError("--min-left %v is negative", minLeft)
			}
			return o.withHold(cmd, name, func(h *hold) error { return o.verify(cmd.Context(), h, minLeft) })
		})
	o.registerFlags(cmd)
	cmd.Flags().Var(durationflag.New(&minLeft, 0), "min-left", "also fail if the lock expires within this time")
	cli.DisableFileCompletion(cmd, "min-left")
	return cmd
}

// verify returns nil if a majority keeps h for more than minLeft. The error carries the exit code.
func (o *handleOptions) verify(ctx context.Context, h *hold, minLeft time.Duration) error {
	start := time.Now()
	status, err := h.mutex.Inspect(ctx)
	if err != nil {
		return cli.LockError(err, cli.ExitNotAcquired)
	}
	elapsed := time.Since(start)
	lasts := func(n redlock.NodeStatus) bool { return h.timeLeftOn(n)-elapsed > minLeft }
	switch {
	case quorum.Majority(status.Nodes, lasts):
		return nil
	case quorum.Majority(status.Nodes, func(n redlock.NodeStatus) bool { return n.Err != nil || lasts(n) }):
		err := fmt.Errorf("%q: too few masters reply to tell whether the handle holds the lock: see redlock status", status.Name)
		return &cli.ExitError{Code: cli.ExitNoQuorum, Err: err}
	case minLeft > 0 && quorum.Majority(status.Nodes, h.mayBeOn):
		return o.lostError(status.Name, fmt.Sprintf("the lock expires within --min-left %v", minLeft))
	default:
		return o.lostError(status.Name, notHeld)
	}
}
