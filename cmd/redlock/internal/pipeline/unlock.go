package pipeline

import (
	"cmp"
	"context"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/supervise"
	"github.com/redquorum/locks/internal/quorum"
)

const unlockLong = `Release the mutex NAME if HANDLE holds it. This never frees another holder, so it is
safe to repeat. It finishes despite INT, TERM, HUP or QUIT, and names each master that
may still have the lock.

Exit codes:
  0    the lock is released
  64   invalid command line, or HANDLE is damaged or for another lock
  69   too few masters reply; repeat the command
  124  HANDLE no longer held the lock, as after its expiry or an earlier unlock`

// UnlockCommand returns the subcommand unlock.
func UnlockCommand() *cobra.Command {
	o := &handleOptions{}
	cmd := newCommand("unlock --handle HANDLE [flags] NAME", "Release a lock from redlock lock", unlockLong,
		func(cmd *cobra.Command, name string) error {
			supervise.CatchSignals() // a canceled job must finish its cleanup, which takes a few node timeouts at most
			return o.withHold(cmd, name, func(h *hold) error { return o.unlock(cmd.Context(), h, cmd.ErrOrStderr()) })
		})
	o.registerFlags(cmd)
	return cmd
}

// unlock frees h. The error carries the exit code.
func (o *handleOptions) unlock(ctx context.Context, h *hold, stderr io.Writer) error {
	before, err := h.mutex.Inspect(ctx) // first, as even a failed Resume removes the lock from some masters
	if err == nil {
		err = h.release(ctx)
	}
	if err != nil {
		return cli.LockError(err, cli.ExitNotAcquired)
	}
	after, _ := h.mutex.Inspect(ctx) // the status has each master's error
	for _, n := range cmp.Or(after, before).Nodes {
		if n.Err != nil || slices.ContainsFunc(n.Holders, h.isHolder) {
			cli.PrintWarning(stderr, "%s may still have the lock: repeat this unlock when that master is back", n.Node)
		}
	}
	if !quorum.Majority(before.Nodes, h.mayBeOn) {
		return o.lostError(before.Name, notHeld)
	}
	return nil
}
