// Package doctor implements redlock doctor. It takes a survey of the masters, and applies checks that derive findings
// from it.
package doctor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/durationflag"
)

const doctorLong = `Check the masters for problems that make locks unsafe or slow, and print the impact
and remedy of each. The checks acquire, extend and release a few temporary locks. Notes
are informational and do not affect the exit code.

With --wait, only wait until all masters vote, as between the steps of a rolling restart,
and check that the next restart would not copy a long lock that was already released.

Exit codes:
  0   no problems; with --wait, all masters vote
  1   warnings: locks work, but could be safer or faster, or the check for a load
      balancer could not be completed
  2   failures: locks are unavailable or mutual exclusion is at risk; with --wait,
      the timeout expired, or a long lock is on only a minority of the masters
  64  invalid command line or master URL`

// options are the flags of redlock doctor.
type options struct {
	cli.Config
	wait time.Duration // for all masters to vote; 0: run the checks
}

// Command returns the subcommand.
func Command() *cobra.Command {
	o := &options{}
	cmd := &cobra.Command{
		Use:                   "doctor [flags]",
		Short:                 "Diagnose problems with the masters",
		Long:                  doctorLong,
		DisableFlagsInUseLine: true,
		ValidArgsFunction:     cobra.NoFileCompletions,
		Args: func(cmd *cobra.Command, args []string) error {
			if o.wait < 0 {
				return cli.UsageError("--wait %v is negative", o.wait)
			}
			return errors.Join(cli.NoArgs(cmd, args), o.Load())
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.wait > 0 {
				return o.awaitVoting(cmd.Context(), cmd.OutOrStdout(), newProgress(cmd.ErrOrStderr()))
			}
			return o.report(cmd.Context(), cmd.OutOrStdout())
		},
	}
	o.RegisterFlags(cmd)
	o.RegisterMaxTTL(cmd)
	f := cmd.Flags()
	f.Var(durationflag.New(&o.wait, 0), "wait", "skip the checks and wait up to this long for all masters to vote")
	cli.DisableFileCompletion(cmd, "wait")
	return cmd
}

// report prints all findings. The error carries the greatest severity as its exit code.
func (o *options) report(ctx context.Context, out io.Writer) error {
	client, err := o.OpenInspector()
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	s, err := takeSurvey(ctx, &o.Config, client)
	if err != nil {
		return cli.LockError(err, cli.ExitNotAcquired)
	}
	worst := printFindings(out, diagnose(s))
	printClients(out, s.Clients())
	if worst > note {
		return &cli.ExitError{Code: int(worst)}
	}
	fmt.Fprintf(out, "No problems found. Masters: %d\n", len(s.Nodes))
	return nil
}
