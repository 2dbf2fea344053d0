package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redquorum/locks/redlock"
)

const (
	rivals       = 8                      // clients that want one name, each with its own connections
	rivalMasters = 3                      // on this many masters
	turnTime     = time.Millisecond       // how long each holds it
	rivalName    = "bench:contended"      // this name
	alone        = 500                    // acquires by one client alone, to compare
	warmTurns    = 200 * time.Millisecond // until all of them wait
)

// rivalries are the contestants, in the order of the table.
var rivalries = []contestant{
	contestants[0],
	{name: "redlock fair", sends: contestants[0].sends, open: openRedlock(redlock.WithFair(true))},
	contestants[1],
	{name: tuned, sends: contestants[2].sends, open: openTunedRedsync},
	contestants[4],
}

const tuned = "redsync, 5 ms"

// handOver has the results of one contestant.
type handOver struct {
	rate     float64       // hand-offs per second; if a client takes the lock again itself, this does not count
	gap      time.Duration // median, from the start of a release until another client holds the lock
	alone    time.Duration // median of an acquire without contention
	commands float64       // sent to all masters together, per acquisition
	unfair   float64       // the highest number of turns of a client, divided by the lowest
	longest  time.Duration // the longest wait
	mean     time.Duration // the mean wait
	acquired float64       // acquisitions per second
}

// contend prints how each contestant copes with one name that many clients want.
func (p *plan) contend(ctx context.Context, out io.Writer, n int) error {
	m, err := startMasters(ctx, n)
	if err != nil {
		return err
	}
	defer func() { _ = m.stop() }()
	fmt.Fprintf(out, "Contended: %d clients, one name, held for %v, N=%d, medians of %d repetitions of %v\n\n", rivals, turnTime, n, p.reps, p.duration)
	fmt.Fprintf(out, "%-18s%22s%22s%22s%13s%8s%17s%15s%9s\n", "",
		"acquisitions/s", "mean wait ms", "longest wait ms", "hand-offs/s", "gap µs", "gap/uncontended", "commands each", "max/min")
	rivalries := slices.DeleteFunc(slices.Clone(rivalries), func(c contestant) bool { return c.single && n > 1 })
	runs := map[string][]handOver{}
	for range p.reps {
		for _, c := range rivalries {
			h, err := rivalry(ctx, m, c, p.duration)
			if err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
			runs[c.name] = append(runs[c.name], h)
		}
	}
	for _, c := range rivalries {
		slices.SortFunc(runs[c.name], func(a, b handOver) int { return int(a.rate - b.rate) })
		h := runs[c.name][len(runs[c.name])/2]
		acquired := spreadOf(runs[c.name], func(h handOver) float64 { return h.acquired })
		mean := spreadOf(runs[c.name], func(h handOver) float64 { return micros(h.mean) / 1000 })
		longest := spreadOf(runs[c.name], func(h handOver) float64 { return micros(h.longest) / 1000 })
		fmt.Fprintf(out, "%-18s%22v%22v%22v%13.0f%8.0f%17.1f%15.1f%9.2f\n",
			c.name, acquired, mean, longest, h.rate, micros(h.gap), h.ratio(), h.commands, h.unfair)
	}
	fmt.Fprintln(out)
	return nil
}

func (h handOver) ratio() float64 { return float64(h.gap) / float64(h.alone) }

// rivalry lets clients of one contestant take turns for d.
func rivalry(ctx context.Context, m *masters, c contestant, d time.Duration) (h handOver, err error) {
	peers := make([]peer, rivals)
	for i := range peers {
		if peers[i], err = c.open(m.addrs()); err != nil {
			return h, err
		}
		defer func() { err = errors.Join(err, peers[i].close()) }()
		if h.alone, err = acquireAlone(ctx, peers[i]); err != nil { // this also makes the connections
			return h, err
		}
	}
	if _, err = takeTurns(ctx, peers, warmTurns); err != nil {
		return h, err
	}
	before, err := m.calls(ctx, c.sends)
	if err != nil {
		return h, err
	}
	t, err := takeTurns(ctx, peers, d)
	if err != nil {
		return h, err
	}
	after, err := m.calls(ctx, c.sends)
	if err != nil {
		return h, err
	}
	turns := 0
	for _, n := range t.by {
		turns += n
	}
	if turns == 0 {
		return h, errors.New("no client got the lock")
	}
	if len(t.gaps) > 0 {
		slices.Sort(t.gaps)
		h.rate, h.gap = float64(len(t.gaps))/d.Seconds(), t.gaps[len(t.gaps)/2]
	}
	waits := slices.Concat(t.waits...)
	for _, wait := range waits {
		h.mean += wait / time.Duration(len(waits))
	}
	h.acquired, h.longest = float64(turns)/d.Seconds(), slices.Max(waits)
	h.commands, h.unfair = float64(after-before)/float64(turns), float64(slices.Max(t.by))/float64(max(1, slices.Min(t.by)))
	return h, nil
}

// acquireAlone returns the median time of an acquire if nobody else wants the lock.
func acquireAlone(ctx context.Context, p peer) (time.Duration, error) {
	took := make([]time.Duration, alone)
	for i := range took {
		start := time.Now()
		l, err := p.acquire(ctx, rivalName)
		if err != nil {
			return 0, err
		}
		took[i] = time.Since(start)
		if err := l.Release(ctx); err != nil {
			return 0, err
		}
	}
	slices.Sort(took)
	return took[len(took)/2], nil
}

// turns counts who had the lock, and how often. The lock itself protects it.
type turns struct {
	by       []int
	gaps     []time.Duration // one for each hand-off
	last     int             // who had it last
	released time.Time
	waits    [][]time.Duration // by client, including the calls that failed
}

func takeTurns(ctx context.Context, peers []peer, d time.Duration) (*turns, error) {
	t := &turns{by: make([]int, len(peers)), waits: make([][]time.Duration, len(peers)), gaps: make([]time.Duration, 0, 4096)}
	turning, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	ctx, abort := context.WithTimeout(ctx, d+patience) // a canceled call of redsync would leave its lock behind
	defer abort()
	var g errgroup.Group
	for i, p := range peers {
		g.Go(func() error {
			take := func(ctx context.Context) error { return t.take(ctx, i, p) }
			for turning.Err() == nil {
				if err := asRequest(ctx, serviceFrames, take); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return t, g.Wait()
}

// take is one turn. Libraries that poll give up now and then. This costs them the turn, but is no error.
func (t *turns) take(ctx context.Context, i int, p peer) error {
	start := time.Now()
	l, err := p.acquire(ctx, rivalName)
	t.waits[i] = append(t.waits[i], time.Since(start))
	if err != nil {
		return nil //nolint:nilerr // see above
	}
	now := time.Now()
	if !t.released.IsZero() && t.last != i {
		t.gaps = append(t.gaps, now.Sub(t.released))
	}
	t.by[i]++
	t.last = i
	time.Sleep(turnTime)
	t.released = time.Now()
	return l.Release(context.WithoutCancel(ctx))
}
