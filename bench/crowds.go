package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redquorum/locks/redlock"
)

const (
	burst     = 10_000                // callers at once
	farLeases = 1000                  // leases that extend themselves
	farTime   = 20 * time.Second      // for this long
	farAway   = 80 * time.Millisecond // with such round trips
)

// crowd prints what happens if many callers come at once while a lease is held. None may fail.
func crowd(ctx context.Context, out io.Writer) (err error) {
	m, err := startMasters(ctx, 3)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.stop()) }()
	p, err := newRedlockPeer(m.addrs())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.close()) }()
	held, err := p.client.Mutex("held", redlock.WithAutoExtend(true)).Acquire(ctx)
	if err != nil {
		return err
	}
	var failed atomic.Int64
	var callers sync.WaitGroup
	start := time.Now()
	for i := range burst {
		callers.Go(func() {
			if redlock.Do(ctx, p.client.Mutex(strconv.Itoa(i)), func(context.Context) error { return nil }) != nil {
				failed.Add(1)
			}
		})
	}
	callers.Wait()
	fmt.Fprintf(out, "Burst: %d callers at once, N=3: all done after %v, %d errors\n\n", burst, time.Since(start).Round(time.Millisecond), failed.Load())
	if n := failed.Load(); n > 0 {
		err = fmt.Errorf("%d of %d callers at once have failed", n, burst)
	}
	return errors.Join(err, held.Release(ctx))
}

// holdFarAway prints what happens to leases that extend themselves over slow links. None may be lost.
func holdFarAway(ctx context.Context, out io.Writer) (err error) {
	m, err := startMasters(ctx, 3)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.stop()) }()
	if _, err := m.moveAway(ctx, farAway); err != nil {
		return err
	}
	p, err := newRedlockPeer(m.addrs(), redlock.WithAutoExtend(true))
	if err != nil {
		return err
	}
	leases, err := acquireMany(ctx, p, farLeases, strconv.Itoa)
	if err != nil {
		return errors.Join(err, p.close())
	}
	select {
	case <-time.After(farTime):
	case <-ctx.Done():
	}
	lost := 0
	for _, l := range leases {
		if lease, ok := l.(*redlock.Lease); ok && lease.Validity() == 0 {
			lost++
		}
	}
	err = p.close() // this releases the leases
	left, countErr := m.lockKeys(ctx)
	fmt.Fprintf(out, "Far away: %d leases that extend themselves for %v, N=3, round trips of %v: %d lost, %d keys left after Close\n\n",
		farLeases, farTime, farAway, lost, left)
	if lost+left > 0 {
		err = errors.Join(err, fmt.Errorf("over long links %d leases were lost, and %d keys left", lost, left))
	}
	return errors.Join(err, countErr)
}
