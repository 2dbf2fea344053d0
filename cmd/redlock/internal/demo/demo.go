// Package demo implements redlock demo. Workers compete for locks and write to a fenced store while the masters fail
// one at a time. A ledger verifies mutual exclusion from the times at which the workers actually ran.
package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/redquorum/locks/cmd/redlock/internal/durationflag"
	"github.com/redquorum/locks/internal/await"
)

const (
	workers = 12
	ttl     = 600 * time.Millisecond // short, so that leases expire and renew often
)

const long = `Run twelve workers that compete for three locks and write to a fenced store, while
five in-memory masters are stopped, slowed, frozen and wiped in turn. One worker
repeatedly pauses for longer than its lease. No Redis server is needed.

The command fails if mutual exclusion is violated, a fencing token does not increase,
or the store accepts a stale write or rejects a valid one.`

var lockNames = []string{"orders", "invoices", "reports"}

// Command returns the demo subcommand.
func Command() *cobra.Command {
	var duration time.Duration
	var bugName string
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Watch workers compete for locks while masters fail",
		Long:  long,
		Example: `  redlock demo --for 1m
  redlock demo --break drift`,
		ValidArgsFunction: cobra.NoFileCompletions,
		Args: func(cmd *cobra.Command, args []string) error {
			err := cobra.NoArgs(cmd, args)
			if _, known := bugs[bugName]; !known {
				err = fmt.Errorf("--break %s: want quorum, drift or token", bugName)
			}
			if err != nil {
				return cmd.FlagErrorFunc()(cmd, err)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt) // Ctrl-C still prints the summary
			defer stop()
			return run(ctx, cmd.OutOrStdout(), duration, bugName)
		},
	}
	cmd.Flags().Var(durationflag.New(&duration, 20*time.Second), "for", "how long to run")
	cmd.Flags().StringVar(&bugName, "break", "", "inject a `BUG` that the demo should detect: quorum, drift or token")
	return cmd
}

// run runs the demo until duration elapses, ctx is done or a safety violation occurs, and returns the verdict.
func run(ctx context.Context, out io.Writer, duration time.Duration, bugName string) error {
	ctx, cancel := context.WithTimeout(ctx, duration)
	defer cancel()
	l, s, masters := newLedger(out), &store{rows: map[string]hold{}}, newMasters()
	l.logf("%d workers share the locks %s, on %d masters in memory, for %v",
		workers, strings.Join(lockNames, ", "), len(masters), duration)
	if bugName != "" {
		l.logf("built-in mistake: %s", bugs[bugName].description)
	}
	var tasks sync.WaitGroup
	for i := range workers {
		client, err := connect(masters, bugs[bugName])
		if err != nil {
			return err
		}
		w := &worker{name: fmt.Sprintf("worker %d", i+1), pauses: i == workers-1, client: client, store: s, ledger: l}
		tasks.Go(func() { w.run(ctx) })
	}
	tasks.Go(func() { injectFaults(ctx, masters, l) })
	for sleep(ctx, time.Second) && l.tally().violations() == 0 {
		l.printProgress()
	}
	cancel()
	tasks.Wait()
	l.printSummary()
	return verdict(l.tally(), bugName)
}

// verdict returns nil if leases were granted without a violation and no bug was injected.
func verdict(t tally, bugName string) error {
	failed := t.violations() > 0
	switch {
	case failed && bugName != "":
		return fmt.Errorf("the lock failed, as --break=%s makes it", bugName)
	case failed:
		return errors.New("the lock failed")
	case bugName != "":
		return fmt.Errorf("--break=%s went unnoticed", bugName)
	case t.leases == 0:
		return errors.New("no lease was granted")
	default:
		return nil
	}
}

// sleep waits for d. It returns false if ctx is done first.
func sleep(ctx context.Context, d time.Duration) bool { return await.Sleep(d, ctx.Done(), nil) }
