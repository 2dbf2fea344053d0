package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/redquorum/locks/redlock"
)

const (
	manyPermits = 10_000
	heldPermits = manyPermits / 2
)

// permits takes permits of a semaphore instead of locks.
type permits struct {
	redlockPeer
	number int
}

func (p permits) acquire(ctx context.Context, name string) (lock, error) {
	lease, err := p.client.Semaphore(name, p.number).Acquire(ctx)
	if err != nil {
		return nil, err // and not a lock that holds a nil lease
	}
	return lease, nil
}

// takePermits prints how much longer a master works for one of many permits than for a single one.
// The master itself measures the time.
func takePermits(ctx context.Context, out io.Writer) (err error) {
	m, err := startMasters(ctx, 3)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.stop()) }()
	p, err := newRedlockPeer(m.addrs(), redlock.WithTTL(5*time.Minute))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.close()) }()
	one, many := permits{p, 1}, permits{p, manyPermits}
	leases, err := acquireMany(ctx, many, heldPermits, func(int) string { return "many" })
	if err != nil {
		return err
	}
	cheap, err := m.work(ctx, one, "one")
	if err != nil {
		return err
	}
	dear, err := m.work(ctx, many, "many")
	ratio := float64(dear) / float64(cheap)
	fmt.Fprintf(out, "Permits: one of %d, with %d held, costs a master %.2f times the time of an only one; %d leases were lost\n\n",
		manyPermits, heldPermits, ratio, releaseMany(ctx, leases))
	return err
}

// work returns how long the first master runs scripts, in µs, while a lock is taken many times.
func (m *masters) work(ctx context.Context, p peer, name string) (int, error) {
	before, err := m.servers[0].stat(ctx, "evalsha", "usec")
	if err != nil {
		return 0, err
	}
	for range alone {
		if err := lockOnce(ctx, p, name); err != nil {
			return 0, err
		}
	}
	after, err := m.servers[0].stat(ctx, "evalsha", "usec")
	return after - before, err
}
