// Package pipeline implements redlock lock, verify and unlock, which hold a mutex across the steps of a pipeline.
package pipeline

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/supervise"
)

const example = `  redlock lock --for 1h --wait 30m --label "build 17" staging > handle
  redlock verify --handle "$(cat handle)" --min-left 20m staging   # begins each job
  redlock unlock --handle "$(cat handle)" staging                  # even after a failure`

// onlyMutex is the limit of all three subcommands. After a missed unlock, restarted masters would copy other kinds of
// locks back.
const onlyMutex = "lock, verify and unlock are for one mutex, not for a group or a permit"

// newCommand returns a subcommand whose argument is the name of a mutex.
func newCommand(use, short, long string, run func(cmd *cobra.Command, name string) error) *cobra.Command {
	cmd := &cobra.Command{
		Use:                   use,
		Short:                 short,
		Long:                  long,
		Example:               example,
		DisableFlagsInUseLine: true,
		ValidArgsFunction:     cobra.NoFileCompletions,
		Args: func(cmd *cobra.Command, args []string) error {
			supervise.IgnoreClosedOutput() // SIGPIPE would skip a release
			return checkArgs(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error { return run(cmd, args[0]) },
	}
	cmd.Flags().String("permits", "", "") // only so that checkArgs can explain
	cmd.Flag("permits").Hidden = true
	return cmd
}

func checkArgs(cmd *cobra.Command, args []string) error {
	switch {
	case len(args) == 0:
		return cli.UsageError("missing NAME: write %s", cmd.UseLine())
	case cmd.ArgsLenAtDash() > 0:
		return cli.UsageError("%s runs no command: remove -- CMD, or use redlock run instead", cmd.Name())
	case len(args) > 1:
		return cli.UsageError("want one NAME, got %d: %s", len(args), onlyMutex)
	case cmd.Flags().Changed("permits"):
		return cli.UsageError("--permits is not supported: %s", onlyMutex)
	}
	return nil
}

// shortTTL returns the TTL for acquiring or resuming the lock. It limits how long a killed process blocks others, but
// must leave room for the node timeout.
func shortTTL(c *cli.Config) time.Duration {
	return max(min(c.TTL, c.MaxTTL, cli.DefaultTTL), 2*c.NodeTimeout)
}
