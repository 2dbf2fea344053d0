// Package doctor implements redlock doctor.
package doctor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/redis/go-redis/v9"
	"github.com/spf13/cobra"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/durationflag"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/redlock"
)

const doctorLong = `Check the masters for problems that make locks unsafe or slow, and print the impact
and remedy of each. The checks acquire and release a few temporary locks. Notes are
informational and do not affect the exit code.

With --wait, only wait until all masters vote, as between the steps of a rolling restart,
and check that the next restart would not copy a long lock that was already released.

Exit codes:
  0   no problems; with --wait, all masters vote
  1   warnings: locks work, but could be safer or faster
  2   failures: locks are unavailable or mutual exclusion is at risk; with --wait,
      the timeout expired, or a long lock is on only a minority of the masters
  64  invalid command line or master URL`

// The exit codes of redlock doctor.
const (
	exitWarnings = 1
	exitFailures = 2
)

// probePrefix begins the names of doctor's temporary locks.
const probePrefix = "redlock-doctor-"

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
				return o.awaitVoting(cmd.Context(), cmd.OutOrStdout())
			}
			return o.checkMasters(cmd.Context(), cmd.OutOrStdout())
		},
	}
	o.RegisterFlags(cmd)
	f := cmd.Flags()
	f.Var(durationflag.New(&o.wait, 0), "wait", "skip the checks and wait up to this long for all masters to vote")
	f.Var(durationflag.New(&o.MaxTTL, o.MaxTTL), "max-ttl",
		"quarantine of a restarted master if the other masters cannot determine it")
	cli.DisableFileCompletion(cmd, "wait", "max-ttl")
	return cmd
}

// checkMasters prints all findings and notes. The error carries the exit code of the most severe finding.
func (o *options) checkMasters(ctx context.Context, out io.Writer) error {
	client, err := o.OpenInspector()
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	s := o.Survey(ctx, client)
	if s.Nodes == nil {
		return cli.LockError(s.Err, cli.ExitNotAcquired)
	}
	if s.Unused { // no client has been refused yet, so a note describes the first quarantine
		s.IgnoreQuarantines()
	}
	outage := s.Outage()
	o.probePermissions(ctx, client, s.Nodes)
	leftovers, _ := o.diagnoseLeftovers(ctx, client, s.Nodes) // the other checks report an unusable master
	clients := s.Clients()
	findings := slices.Concat(diagnoseNodes(s), o.diagnoseSettings(s.Nodes), leftovers, diagnoseClients(clients))
	if outage != nil {
		findings = append(findings, finding{
			isFailure:   true,
			problem:     "too few masters vote",
			consequence: "No lock can be acquired without a quorum.",
			advice:      "Resolve the problems reported for each master.",
		})
	}
	worst := o.printFindings(out, findings)
	o.printNotes(out, s)
	o.printNamespaces(ctx, out, s.Nodes)
	printClients(out, clients)
	if worst > 0 {
		return &cli.ExitError{Code: worst}
	}
	fmt.Fprintf(out, "No problems found. Masters: %d\n", len(s.Nodes))
	return nil
}

// printFindings returns the exit code of the most severe finding.
func (o *options) printFindings(out io.Writer, findings []finding) (worst int) {
	for _, f := range findings {
		severity := "warning"
		worst = max(worst, exitWarnings)
		if f.isFailure {
			severity, worst = "FAILURE", exitFailures
		}
		if f.advice == aclPlaceholder {
			f.advice = aclAdvice(o.Prefix)
		}
		fmt.Fprintf(out, "%s: %s\n  %s\n  %s\n", severity, cli.Escape(f.problem), f.consequence, f.advice)
	}
	return worst
}

// probePermissions exercises each kind of lock and pub/sub, and records the masters' errors in nodes.
func (o *options) probePermissions(ctx context.Context, client *redlock.Client, nodes []redlock.NodeHealth) {
	recordError := func(i int, err error) { // only server errors count: a master may just be slower than the quorum
		if _, fromServer := errors.AsType[redis.Error](err); fromServer && nodes[i].Err == nil {
			nodes[i].Err = err
		}
	}
	name := probePrefix + uuid.NewString()
	for _, l := range []redlock.Locker{client.Mutex(name), client.Semaphore(name, 1), client.RWMutex(name).Writer()} {
		lease, err := l.TryAcquire(ctx)
		if err == nil {
			err = lease.Release(ctx)
		}
		if failure, ok := errors.AsType[*redlock.Error](err); ok {
			for i, v := range failure.Votes {
				recordError(i, v.Err)
			}
		}
	}
	for i, m := range o.Endpoints {
		if nodes[i].Err == nil {
			recordError(i, o.probePubSub(ctx, m))
		}
	}
}

// probePubSub subscribes and publishes, as clients do under contention.
func (o *options) probePubSub(ctx context.Context, m env.Master) error {
	channel := node.Channel(o.Prefix, "doctor")
	client := m.NewClient(o.NodeTimeout)
	defer func() { _ = client.Close() }()
	messages := client.Subscribe(ctx, channel)
	defer func() { _ = messages.Close() }()
	if _, err := messages.Receive(ctx); err != nil {
		return err
	}
	return client.Publish(ctx, channel, "").Err()
}
