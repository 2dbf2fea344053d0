package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/redquorum/locks/redlock"
)

const kindMasters, kindCallers = 3, 128

// kinds are the variants of an uncontended Do. The others are compared with the first.
var kinds = []contestant{
	{name: "mutex", open: openDo(namedMutex)},
	{name: "mutex, 0 frames", open: openDo(namedMutex), extraFrames: -serviceFrames},
	{name: "mutex, 60 frames", open: openDo(namedMutex), extraFrames: serviceFrames},
	{name: "fair mutex", open: openDo(func(c *redlock.Client, n string) redlock.Locker { return c.Mutex(n, redlock.WithFair(true)) })},
	{name: "group of 2", open: openDo(func(c *redlock.Client, n string) redlock.Locker { return c.Group([]string{n + "a", n + "b"}) })},
	{name: "semaphore of 3", open: openDo(namedSemaphore)},
	{name: "reader", open: openDo(namedReader)},
	{name: "writer", open: openDo(namedWriter)},
}

func namedSemaphore(c *redlock.Client, name string) redlock.Locker { return c.Semaphore(name, 3) }

func namedReader(c *redlock.Client, name string) redlock.Locker { return c.RWMutex(name).Reader() }

func namedWriter(c *redlock.Client, name string) redlock.Locker { return c.RWMutex(name).Writer() }

// compareKinds prints how the cost of Do depends on the kind of lock and on the depth of its caller's stack.
func (p *plan) compareKinds(ctx context.Context, out io.Writer) (err error) {
	m, err := startMasters(ctx, kindMasters)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.stop()) }()
	by, err := p.byTurns(ctx, m, kinds, kindCallers)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "Uncontended Do, N=%d c=%d, medians of %d repetitions of %v\n\n", kindMasters, kindCallers, p.reps, p.duration)
	fmt.Fprintf(out, "%-18s%9s%9s%9s%15s%15s%9s\n", "", "ops/s", "÷ mutex", "range %", "client µs/op", "master µs/op", "÷ mutex")
	for _, c := range kinds {
		f, mutex := by[c.name], by[kinds[0].name]
		fmt.Fprintf(out, "%-18s%9.0f%9.2f%9.0f%15.1f%15.1f%9.1f\n",
			c.name, f[rate], f[rate]/mutex[rate], f[rateRange], f[cpu], f[masterCPU], f[masterCPU]/mutex[masterCPU])
	}
	fmt.Fprintln(out)
	return nil
}
