package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/redis/go-redis/v9"
	"github.com/spf13/cobra"

	"github.com/redquorum/locks/cmd/redlock/internal/durationflag"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/redlock"
)

const doctorLong = `Check the masters for problems that make locks unsafe or slow, and print the impact
and remedy of each. The checks acquire and release a few temporary locks. Notes are
informational and do not affect the exit code.

With --wait, only wait until all masters vote, as between the steps of a rolling restart.

Exit codes:
  0   no problems; with --wait, all masters vote
  1   warnings: locks work, but could be safer or faster
  2   failures: locks are unavailable or mutual exclusion is at risk; with --wait,
      the timeout expired
  64  invalid command line or master URL`

// The exit codes of redlock doctor.
const (
	exitWarnings = 1
	exitFailures = 2
)

// votePollInterval is the time between health checks of doctor --wait.
const votePollInterval = 500 * time.Millisecond

// probePrefix begins the names of doctor's temporary locks.
const probePrefix = "redlock-doctor-"

// doctorOptions are the flags of redlock doctor.
type doctorOptions struct {
	clientConfig
	wait time.Duration // for all masters to vote; 0: run the checks
}

func newDoctorCommand() *cobra.Command {
	o := &doctorOptions{}
	cmd := &cobra.Command{
		Use:                   "doctor [flags]",
		Short:                 "Diagnose problems with the masters",
		Long:                  doctorLong,
		DisableFlagsInUseLine: true,
		ValidArgsFunction:     cobra.NoFileCompletions,
		Args: func(cmd *cobra.Command, args []string) error {
			if o.wait < 0 {
				return usageError("--wait %v is negative", o.wait)
			}
			return errors.Join(noArgs(cmd, args), o.load())
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.wait > 0 {
				return o.awaitVoting(cmd.Context(), cmd.OutOrStdout())
			}
			return o.checkMasters(cmd.Context(), cmd.OutOrStdout())
		},
	}
	o.registerFlags(cmd)
	f := cmd.Flags()
	f.Var(durationflag.New(&o.wait, 0), "wait", "skip the checks and wait up to this long for all masters to vote")
	f.Var(durationflag.New(&o.MaxTTL, o.MaxTTL), "max-ttl",
		"quarantine of a restarted master if the other masters cannot determine it")
	disableFileCompletion(cmd, "wait", "max-ttl")
	return cmd
}

// awaitVoting blocks until all masters vote. It keeps the restart guard on, because a quarantine may not start until a
// guarded client contacts the master.
func (o *doctorOptions) awaitVoting(ctx context.Context, out io.Writer) error {
	client, err := o.openClient()
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	ctx, cancel := context.WithTimeout(ctx, o.wait)
	defer cancel()
	problem := errors.New("no master has answered")
	for ctx.Err() == nil {
		nodes, _ := client.Health(ctx)
		if i := slices.IndexFunc(nodes, func(h redlock.NodeHealth) bool { return !h.Votes() }); i >= 0 {
			problem = fmt.Errorf("%s: %s", nodes[i].Node, formatVoting(nodes[i]))
		} else if len(nodes) > 0 {
			fmt.Fprintf(out, "All %d masters vote.\n", len(nodes))
			return nil
		}
		select {
		case <-ctx.Done():
		case <-time.After(votePollInterval):
		}
	}
	return &exitError{code: exitFailures, err: fmt.Errorf("not all masters vote after %v: %w", o.wait, problem)}
}

// checkMasters prints all findings and notes. The error carries the exit code of the most severe finding.
func (c *clientConfig) checkMasters(ctx context.Context, out io.Writer) error {
	client, err := c.openInspector()
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	nodes, err := inspectMasters(ctx, client)
	if nodes == nil {
		return lockError(err, exitNotAcquired)
	}
	c.probePermissions(ctx, client, nodes)
	findings := slices.Concat(diagnoseNodes(nodes), c.diagnoseSettings(nodes), c.diagnoseLeftovers(ctx, client))
	if err != nil {
		findings = append(findings, finding{
			isFailure:   true,
			problem:     "too few masters vote",
			consequence: "No lock can be acquired without a quorum.",
			advice:      "Resolve the problems reported for each master.",
		})
	}
	worst := 0
	for _, f := range findings {
		severity := "warning"
		worst = max(worst, exitWarnings)
		if f.isFailure {
			severity, worst = "FAILURE", exitFailures
		}
		advice := strings.ReplaceAll(f.advice, aclPlaceholder, aclAdvice(c.Prefix))
		fmt.Fprintf(out, "%s: %s\n  %s\n  %s\n", severity, escape(f.problem), f.consequence, advice)
	}
	c.printNotes(out, nodes)
	c.printNamespaces(ctx, out, nodes)
	if worst > 0 {
		return &exitError{code: worst}
	}
	fmt.Fprintf(out, "No problems found. Masters: %d\n", len(nodes))
	return nil
}

// probePermissions exercises each kind of lock and pub/sub, and records the masters' errors in nodes.
func (c *clientConfig) probePermissions(ctx context.Context, client *redlock.Client, nodes []redlock.NodeHealth) {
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
	for i, m := range c.masters {
		if nodes[i].Err == nil {
			recordError(i, c.probePubSub(ctx, m))
		}
	}
}

// probePubSub subscribes and publishes, as clients do under contention.
func (c *clientConfig) probePubSub(ctx context.Context, m env.Master) error {
	channel := "redlock:calls:doctor"
	if c.Prefix != "" {
		channel = c.Prefix + ":" + channel
	}
	client := m.NewClient(c.NodeTimeout)
	defer func() { _ = client.Close() }()
	messages := client.Subscribe(ctx, channel)
	defer func() { _ = messages.Close() }()
	if _, err := messages.Receive(ctx); err != nil {
		return err
	}
	return client.Publish(ctx, channel, "").Err()
}
