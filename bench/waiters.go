package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redquorum/locks/redlock"
)

// drainTimeout limits one measurement of a wait queue.
const drainTimeout = time.Minute

type lockFactory func(c *redlock.Client) redlock.Locker

var primitives = []struct {
	name string
	lock lockFactory
}{
	{"mutex", func(c *redlock.Client) redlock.Locker { return c.Mutex("a") }},
	{"fair mutex", func(c *redlock.Client) redlock.Locker { return c.Mutex("a", redlock.WithFair(true)) }},
	{"group of 2", func(c *redlock.Client) redlock.Locker { return c.Group([]string{"a", "b"}) }},
	{"semaphore of 10", func(c *redlock.Client) redlock.Locker { return c.Semaphore("a", 10) }},
	{"reader", func(c *redlock.Client) redlock.Locker { return c.RWMutex("a").Reader() }},
	{"writer", func(c *redlock.Client) redlock.Locker { return c.RWMutex("a").Writer() }},
}

// drainQueues prints the throughput of every primitive on n masters when many callers ask for one lock at once.
func drainQueues(ctx context.Context, out io.Writer, n int) error {
	fmt.Fprintf(out, "Waiters: leases/s (failed calls) until all callers of one lock are served, N=%d\n\n", n)
	fmt.Fprintf(out, "%-16s%8s%14d%14d%14d\n", "", "clients", 100, 1000, 10_000)
	for _, p := range primitives {
		for _, clients := range []int{1, 20} {
			fmt.Fprintf(out, "%-16s%8d", p.name, clients)
			for _, waiters := range []int{100, 1000, 10_000} {
				served, took, err := drainQueue(ctx, p.lock, n, clients, waiters)
				if err != nil {
					return err
				}
				fmt.Fprintf(out, "%14s", fmt.Sprintf("%.0f (%d)", float64(served)/took.Seconds(), waiters-served))
			}
			fmt.Fprintln(out)
		}
	}
	fmt.Fprintln(out)
	return nil
}

func drainQueue(ctx context.Context, lock lockFactory, n, clients, waiters int) (served int, took time.Duration, err error) {
	m, err := startMasters(ctx, n)
	if err != nil {
		return 0, 0, err
	}
	var peers []redlockPeer
	defer func() {
		for _, p := range peers {
			err = errors.Join(err, p.close())
		}
		err = errors.Join(err, m.stop())
	}()
	for range clients {
		p, err := newRedlockPeer(m.addrs())
		if err != nil {
			return 0, 0, err
		}
		peers = append(peers, p)
		if err := lockOnce(ctx, p, "connect"); err != nil {
			return 0, 0, err
		}
	}

	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	var done atomic.Int64
	var callers errgroup.Group
	start := time.Now()
	for i := range waiters {
		callers.Go(func() error {
			err := redlock.Do(ctx, lock(peers[i%clients].client), func(context.Context) error { return nil })
			if err == nil {
				done.Add(1)
			}
			return err
		})
	}
	if err := callers.Wait(); err != nil { // failed calls are part of the result
		log.Printf("first failed call: %v", err)
	}
	return int(done.Load()), time.Since(start), nil
}
