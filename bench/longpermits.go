package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/redquorum/locks/internal/await"
	"github.com/redquorum/locks/redlock"
)

// measureLongPermits prints how much the copies of a full semaphore's detached permits slow a master.
func measureLongPermits(ctx context.Context, out io.Writer) error {
	for _, n := range []int{10, 100, 1000} {
		before, after, err := longPermitCost(ctx, n)
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "%d long permits: a return and an acquire cost a master %v before a rollout, and %v after it\n",
			n, before, after)
	}
	return nil
}

func longPermitCost(ctx context.Context, n int) (before, after time.Duration, err error) {
	m, err := startMasters(ctx, 3)
	if err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, m.stop()) }()
	p, err := newRedlockPeer(m.addrs(), redlock.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, p.close()) }()
	jobs := &detachedPermits{semaphore: p.client.Semaphore("jobs", n, redlock.WithTTL(time.Hour))}
	for range n {
		if err := jobs.take(ctx); err != nil {
			return 0, 0, err
		}
	}
	if before, err = jobs.replacementCost(ctx, m.servers[0]); err != nil {
		return 0, 0, err
	}
	for _, s := range m.servers {
		if err := flushUntilVoting(ctx, s, p.client); err != nil {
			return 0, 0, err
		}
	}
	after, err = jobs.replacementCost(ctx, m.servers[0])
	return before, after, err
}

// flushUntilVoting empties a master, and waits until it has its copies and votes again.
func flushUntilVoting(ctx context.Context, s *server, c *redlock.Client) error {
	if err := s.admin.FlushAll(ctx).Err(); err != nil {
		return err
	}
	for await.Sleep(100*time.Millisecond, ctx.Done(), nil) {
		nodes, err := c.Health(ctx)
		if err != nil || !slices.ContainsFunc(nodes, func(h redlock.NodeHealth) bool { return !h.Votes() }) {
			return err
		}
	}
	return ctx.Err()
}

// detachedPermits has the handles of a semaphore's permits, oldest first.
type detachedPermits struct {
	semaphore *redlock.Semaphore
	handles   []string
}

func (d *detachedPermits) take(ctx context.Context) error {
	lease, err := d.semaphore.Acquire(ctx)
	if err != nil {
		return err
	}
	handle, err := lease.Detach(ctx)
	d.handles = append(d.handles, handle)
	return err
}

func (d *detachedPermits) replaceOldest(ctx context.Context) error {
	lease, err := d.semaphore.Resume(ctx, d.handles[0])
	if err != nil {
		return err
	}
	d.handles = d.handles[1:]
	return errors.Join(lease.Release(ctx), d.take(ctx))
}

// replacementCost returns the median time for which s runs scripts during replaceOldest.
func (d *detachedPermits) replacementCost(ctx context.Context, s *server) (time.Duration, error) {
	costs := make([]time.Duration, 5) // few, as each removes a copy
	for i := range costs {
		if err := errors.Join(s.admin.ConfigResetStat(ctx).Err(), d.replaceOldest(ctx)); err != nil {
			return 0, err
		}
		await.Sleep(200*time.Millisecond, ctx.Done(), nil) // s may not have been in the quorum
		spent, err := s.stat(ctx, "evalsha", "usec")
		if err != nil {
			return 0, err
		}
		costs[i] = time.Duration(spent) * time.Microsecond
	}
	slices.Sort(costs)
	return costs[len(costs)/2], nil
}
