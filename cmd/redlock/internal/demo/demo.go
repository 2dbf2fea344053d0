// Package demo is the command `redlock demo`. Workers share a few locks and write to a store behind a fencing guard,
// while one master after the other fails. A ledger checks whether the locks held, by the times at which the workers
// really worked.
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
)

const (
	workers = 12
	ttl     = 600 * time.Millisecond // short, so that much happens
)

const long = `Watch twelve workers share three locks and write to a store with a fencing guard.
Meanwhile five masters fail, one at a time: they are stopped, slowed, frozen and
wiped. One worker is paused for longer than its lease. All of this happens in memory.

The command fails if two workers held the same lock at the same time, if a token was
not greater than all earlier ones, or if the store accepted a late write or refused a
good one.`

// lockNames are the locks that the workers share.
var lockNames = []string{"orders", "invoices", "reports"}

// Command returns the command `redlock demo`.
func Command() *cobra.Command {
	var duration time.Duration
	var bugName string
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Watch a dozen workers share a few locks while masters fail",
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
			ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt) // the summary is printed all the same
			defer stop()
			return run(ctx, cmd.OutOrStdout(), duration, bugName)
		},
	}
	cmd.Flags().DurationVar(&duration, "for", 20*time.Second, "how long to run")
	cmd.Flags().StringVar(&bugName, "break", "", "build a `MISTAKE` into every client, to see the demo fail: quorum, drift or token")
	return cmd
}

// run lets workers work and masters fail until the time is over, ctx ends or a lock has failed. In the last case it
// returns an error.
func run(ctx context.Context, out io.Writer, duration time.Duration, bugName string) error {
	ctx, cancel := context.WithTimeout(ctx, duration)
	defer cancel()
	l, s, masters := newLedger(out), &store{rows: map[string]hold{}}, newMasters()
	l.logf("%d workers share the locks %s, on %d masters in memory, for %v", workers, strings.Join(lockNames, ", "), len(masters), duration)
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

// verdict returns nil if the locks held, and there were any.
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

// sleep waits for d. It returns false if ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
