package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// tolerated is the share of operations that may fail. Some do if the machine is so busy that it stands still for
	// longer than a library's time limit. They are reported, but not measured.
	tolerated = 0.01
	// patience is how much longer than planned a run may take. If masters have died, redlock waits for them until its
	// context ends. So without a limit, the program would hang.
	patience = 10 * time.Second
	// watchInterval is the time between two counts of the goroutines. One timer counts them, as counting in every
	// operation would be measured too.
	watchInterval = 2 * time.Millisecond
)

// A figure is something that is measured. An operation is one acquire and its release.
type figure int

const (
	p50        figure = iota // µs of an operation
	p99                      // µs of an operation
	rate                     // operations per second
	cpu                      // µs of the client's CPU time, per operation
	masterCPU                // µs of one master's CPU time, per operation
	allocs                   // heap allocations, per operation
	goroutines               // the highest number at any time, without the callers' own
	commands                 // sent to all masters together, per operation
	left                     // lock keys on all masters together at the end, per 1000 operations
	rateRange                // the highest rate of all runs minus the lowest, in percent of the median
	figureCount
)

// figures are the results of one run, or the medians of several.
type figures [figureCount]float64

// medians returns the median of each figure.
func medians(runs []figures) figures {
	var m figures
	for f := range m {
		m[f] = spreadOf(runs, func(r figures) float64 { return r[f] }).median
	}
	rates := spreadOf(runs, func(r figures) float64 { return r[rate] })
	m[rateRange] = 100 * (rates.highest - rates.lowest) / rates.median
	return m
}

// A run has what was measured while a contestant worked.
type run struct {
	took       []time.Duration // of every operation that succeeded, the shortest first
	failed     []error
	elapsed    time.Duration
	cpu        time.Duration
	masterCPU  time.Duration
	allocs     uint64
	goroutines int
	commands   int
	left       int
}

func (r run) figures() figures {
	ops := float64(len(r.took))
	return figures{
		p50:        micros(r.quantile(0.50)),
		p99:        micros(r.quantile(0.99)),
		rate:       ops / r.elapsed.Seconds(),
		cpu:        micros(r.cpu) / ops,
		masterCPU:  micros(r.masterCPU) / ops,
		allocs:     float64(r.allocs) / ops,
		goroutines: float64(r.goroutines),
		commands:   float64(r.commands) / ops,
		left:       1000 * float64(r.left) / ops,
	}
}

func (r run) quantile(q float64) time.Duration { return r.took[int(q*float64(len(r.took)-1))] }

func micros(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

// measure lets callers acquire and release locks of the contestant for d. Each caller has its own names.
func measure(ctx context.Context, m *masters, c contestant, callers int, d time.Duration) (figures, error) {
	present := runtime.NumGoroutine()
	p, err := c.open(m.addrs())
	if err != nil {
		return figures{}, fmt.Errorf("%s: %w", c.name, err)
	}
	r, err := observe(ctx, m, c, p, callers, d)
	err = errors.Join(err, p.close()) // this sends what is still waiting, so only now keys are left behind
	if err != nil {
		return figures{}, fmt.Errorf("%s: %w", c.name, err)
	}
	r.goroutines -= present
	if len(r.failed) > 0 {
		fmt.Fprintf(os.Stderr, "bench: %s: %d of %d operations failed, the first with: %v\n",
			c.name, len(r.failed), len(r.failed)+len(r.took), r.failed[0])
	}
	if r.left, err = m.lockKeys(ctx); err != nil {
		return figures{}, err
	}
	return r.figures(), m.flush(ctx)
}

// observe lets the peer warm up, and then measures its work.
func observe(ctx context.Context, m *masters, c contestant, p peer, callers int, d time.Duration) (r run, err error) {
	t := newTeam(p, callers, serviceFrames+c.extraFrames)
	if err := t.work(ctx, d/5); err != nil { // makes connections, loads scripts, fills pools
		return r, err
	}
	t.forget()
	before, err := m.calls(ctx, c.sends)
	if err != nil {
		return r, err
	}
	runtime.GC() // so that the garbage of the last run is not collected in this one
	r.masterCPU, err = m.cpuDuring(ctx, func() error {
		used := cpuTime()
		peak, mallocs, start := watchGoroutines(), mallocCount(), time.Now()
		err := t.work(ctx, d)
		r.elapsed, r.allocs, r.goroutines = time.Since(start), mallocCount()-mallocs, peak()-callers
		r.cpu = cpuTime() - used
		return err
	})
	if err != nil {
		return r, err
	}
	r.took, r.failed = t.results()
	switch all := len(r.took) + len(r.failed); {
	case all == 0:
		return r, fmt.Errorf("no caller has finished an operation within %v", d)
	case float64(len(r.failed)) > tolerated*float64(all):
		return r, fmt.Errorf("%d of %d operations failed, the first with: %w", len(r.failed), all, r.failed[0])
	}
	after, err := m.calls(ctx, c.sends)
	r.commands = after - before
	return r, err
}

// cpuTime returns the user and system time of this process, which excludes the masters.
func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for invalid arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func mallocCount() uint64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.Mallocs
}

// watchGoroutines counts the goroutines. It returns a function that ends this, and returns the highest count.
func watchGoroutines() (peak func() int) {
	done, result := make(chan struct{}), make(chan int)
	go func() {
		ticker := time.NewTicker(watchInterval)
		defer ticker.Stop()
		for highest := 0; ; {
			highest = max(highest, runtime.NumGoroutine()-1) // without this one
			select {
			case <-ticker.C:
			case <-done:
				result <- highest
				return
			}
		}
	}()
	return func() int {
		close(done)
		return <-result
	}
}

// A team is the callers of one run.
type team struct {
	peer    peer
	callers []caller
}

// A caller is a goroutine that locks a new name each time. So it never waits for another.
type caller struct {
	prefix string // of its names
	frames int
	next   int
	took   []time.Duration
	failed []error
}

func newTeam(p peer, callers, frames int) *team {
	t := &team{peer: p, callers: make([]caller, callers)}
	for i := range t.callers {
		// Room for most runs, as growing it would be measured.
		t.callers[i] = caller{prefix: "bench:" + strconv.Itoa(i) + ":", frames: frames, took: make([]time.Duration, 0, 1+1<<16/callers)}
	}
	return t
}

// work lets the callers work for d. They finish operations that have begun, unless ctx ends.
func (t *team) work(ctx context.Context, d time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, d+patience)
	defer cancel()
	return underOuterLock(ctx, t.peer, func(ctx context.Context) error {
		end := time.Now().Add(d)
		g, ctx := errgroup.WithContext(ctx)
		for i := range t.callers {
			g.Go(func() error { return t.callers[i].work(ctx, t.peer, end) })
		}
		return g.Wait()
	})
}

func (c *caller) work(ctx context.Context, p peer, end time.Time) error {
	ctx, cancel := context.WithCancel(ctx) // as for a connection, so that requests do not contend for one parent
	defer cancel()
	handle := func(ctx context.Context) error { return lockOnce(ctx, p, c.prefix+strconv.Itoa(c.next)) }
	for start := time.Now(); start.Before(end); start = time.Now() {
		err := asRequest(ctx, c.frames, handle)
		switch {
		case err == nil:
			c.took = append(c.took, time.Since(start))
		case ctx.Err() != nil:
			return err
		default:
			c.failed = append(c.failed, err)
		}
		c.next++
	}
	return nil
}

func lockOnce(ctx context.Context, p peer, name string) error {
	if d, ok := p.(doer); ok {
		return d.do(ctx, name)
	}
	l, err := p.acquire(ctx, name)
	if err != nil {
		return err
	}
	return l.Release(ctx)
}

// forget drops the results so far.
func (t *team) forget() {
	for i := range t.callers {
		c := &t.callers[i]
		c.took, c.failed = c.took[:0], nil
	}
}

// results returns how long each successful operation took, the shortest first, and the errors of the others.
func (t *team) results() (took []time.Duration, failed []error) {
	for i := range t.callers {
		took = append(took, t.callers[i].took...)
		failed = append(failed, t.callers[i].failed...)
	}
	slices.Sort(took)
	return took, failed
}
