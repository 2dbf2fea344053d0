package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redquorum/locks/internal/await"
	"github.com/redquorum/locks/redlock"
)

const (
	cpuQuota, cpuPeriod = 5 * time.Millisecond, 100 * time.Millisecond // of each master
	fleetSize           = 20                                           // clients
	requestTimeout      = time.Second
	// Each rate is offered for settleTime and then measureTime. Only the locks acquired in the second part count.
	settleTime, measureTime = 2 * time.Second, 3 * time.Second
)

// offered are the requests per second that every library gets, in this order. The last rate shows the recovery.
var offered = []float64{500, 1000, 1500, 2000, 3000, 4500, 6000, 1000}

// overloaded are redlock, and redsync over each of its two Redis clients. Pipelining by rueidis saves the masters CPU.
var overloaded = contestants[:3]

// A loadCurve is the throughput of one library at each of the offered rates, in locks per second.
type loadCurve struct {
	library string
	masters int
	served  []float64
	lost    int // of the leases that redlock's clients hold meanwhile
}

// compareOverload prints and draws throughput against offered load, on masters that have little CPU.
func (p *plan) compareOverload(ctx context.Context, out io.Writer) error {
	if runtime.GOOS != "linux" {
		fmt.Fprint(out, "Overload: only measured on Linux\n\n")
		return nil
	}
	fmt.Fprintf(out, "Overload: %d clients, masters with %v of CPU in %v; locks/s at each offered rate\n",
		fleetSize, cpuQuota, cpuPeriod)
	printRates(out, "requests/s offered", offered)
	fmt.Fprintln(out)
	var curves []loadCurve
	for _, masters := range []int{1, 3} {
		runs := make([][]loadCurve, len(overloaded))
		for range p.reps {
			for i, c := range overloaded {
				curve, err := measureCurve(ctx, c, masters)
				if err != nil {
					return err
				}
				curve.print(out)
				runs[i] = append(runs[i], curve)
			}
		}
		for _, repetitions := range runs {
			curves = append(curves, medianCurve(repetitions))
		}
	}
	fmt.Fprintf(out, "\nMedians of %d repetitions:\n", p.reps)
	for _, curve := range curves {
		curve.print(out)
	}
	fmt.Fprintln(out)
	if p.overloadPlot == "" {
		return nil
	}
	return drawCurves(p.overloadPlot, curves)
}

// medianCurve returns the median throughput at each rate, and the most leases that any repetition has lost.
func medianCurve(repetitions []loadCurve) loadCurve {
	median := loadCurve{library: repetitions[0].library, masters: repetitions[0].masters}
	for i := range offered {
		median.served = append(median.served, spreadOf(repetitions, func(c loadCurve) float64 { return c.served[i] }).median)
	}
	for _, c := range repetitions {
		median.lost = max(median.lost, c.lost)
	}
	return median
}

func (c loadCurve) print(out io.Writer) {
	printRates(out, fmt.Sprintf("N=%d %s", c.masters, c.library), c.served)
	if c.library == ours {
		fmt.Fprintf(out, ", %d of %d leases lost", c.lost, fleetSize)
	}
	fmt.Fprintln(out)
}

func printRates(out io.Writer, label string, rates []float64) {
	fmt.Fprintf(out, "%-20s", label)
	for _, r := range rates {
		fmt.Fprintf(out, "%6.0f", r)
	}
}

// A fleet is the clients of one library. Each request locks a name of its own.
type fleet struct {
	peers    []peer
	names    atomic.Int64
	served   atomic.Int64 // locks that were acquired in time
	requests sync.WaitGroup
}

func measureCurve(ctx context.Context, c contestant, masters int) (curve loadCurve, err error) {
	m, err := startMasters(ctx, masters)
	if err != nil {
		return curve, err
	}
	defer func() { err = errors.Join(err, m.stop()) }()
	var f fleet
	var held []*redlock.Lease
	for i := range fleetSize {
		p, err := c.open(m.addrs())
		if err != nil {
			return curve, err
		}
		defer func() { _ = p.close() }() //nolint:gocritic // at the end of the measurement
		if own, ok := p.(redlockPeer); ok {
			lease, err := own.client.Mutex("job"+strconv.Itoa(i), redlock.WithAutoExtend(true)).Acquire(ctx)
			if err != nil {
				return curve, err
			}
			held = append(held, lease)
		}
		f.peers = append(f.peers, p)
	}
	f.warmUp(ctx)

	limited, unlimit := context.WithCancel(ctx)
	var limits errgroup.Group
	for _, s := range m.servers {
		limits.Go(func() error { return s.limitCPU(limited) })
	}
	curve = loadCurve{library: c.name, masters: masters}
	for _, perSecond := range offered {
		f.offer(ctx, perSecond, settleTime)
		// A lock counts when it is acquired, not when it is requested. Otherwise a backlog that drains at the next,
		// lower rate would count for this one.
		before, start := f.served.Load(), time.Now()
		f.offer(ctx, perSecond, measureTime)
		elapsed := time.Since(start)
		curve.served = append(curve.served, float64(f.served.Load()-before)/elapsed.Seconds())
		if elapsed > measureTime+measureTime/20 {
			fmt.Fprintf(os.Stderr, "bench: %s: the machine is too busy to offer %.0f requests/s; it offered %.0f\n",
				c.name, perSecond, perSecond*measureTime.Seconds()/elapsed.Seconds())
		}
	}
	f.requests.Wait()
	for _, lease := range held {
		if lease.Validity() == 0 {
			curve.lost++
		}
	}
	unlimit()
	return curve, limits.Wait()
}

// request acquires and releases a lock, and counts it as served if the acquire succeeds in time.
func (f *fleet) request(ctx context.Context) {
	n := f.names.Add(1)
	waitCtx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_ = callBelow(waitCtx, serviceFrames, func(waitCtx context.Context) error {
		l, err := f.peers[n%fleetSize].acquire(waitCtx, strconv.FormatInt(n, 10))
		if err != nil {
			return err
		}
		if waitCtx.Err() == nil {
			f.served.Add(1) // even if the release fails
		}
		return l.Release(ctx)
	})
}

// warmUp makes enough concurrent requests to fill the clients' connection pools.
func (f *fleet) warmUp(ctx context.Context) {
	end := time.Now().Add(settleTime)
	for range 20 * fleetSize {
		f.requests.Go(func() {
			for time.Now().Before(end) && ctx.Err() == nil {
				f.request(ctx)
			}
		})
	}
	f.requests.Wait()
}

// offer starts requests at a fixed rate, however many are still waiting.
func (f *fleet) offer(ctx context.Context, perSecond float64, d time.Duration) {
	start := time.Now()
	for i := 0.0; i < perSecond*d.Seconds() && ctx.Err() == nil; i++ {
		await.Sleep(time.Until(start.Add(time.Duration(i/perSecond*float64(time.Second)))), ctx.Done(), nil)
		f.requests.Go(func() { f.request(ctx) })
	}
}
