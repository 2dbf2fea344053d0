package main

import (
	"context"
	"errors"
	"fmt"
	"io"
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
	// Each load lasts for settleTime and then measureTime. Only the requests of the second part count.
	settleTime, measureTime = 2 * time.Second, 3 * time.Second
)

// loads are offered in this order, as multiples of a library's own capacity. The last shows the recovery.
var loads = []float64{0.7, 1, 1.3, 2, 3, 0.7}

// A loadCurve is the throughput of one library under each of the loads, in locks per second.
type loadCurve struct {
	library  string
	masters  int
	capacity float64
	served   []float64
	lost     int // of the leases that redlock's clients hold meanwhile
}

// overload prints throughput against offered load, on masters that have little CPU. It draws it too, unless plot is "".
func overload(ctx context.Context, out io.Writer, plot string) error {
	if runtime.GOOS != "linux" {
		fmt.Fprint(out, "Overload: only measured on Linux\n\n")
		return nil
	}
	fmt.Fprintf(out, "Overload: %d clients, masters with %v of CPU in %v; locks/s at %v times the capacity\n",
		fleetSize, cpuQuota, cpuPeriod, loads)
	var curves []loadCurve
	for _, masters := range []int{1, 3} {
		for _, c := range contestants[:2] {
			curve, err := measureCurve(ctx, c, masters)
			if err != nil {
				return err
			}
			fmt.Fprintf(out, "N=%d %-14s capacity %4.0f: %4.0f", masters, c.name, curve.capacity, curve.served)
			if c.name == ours {
				fmt.Fprintf(out, ", %d of %d leases lost", curve.lost, fleetSize)
			}
			fmt.Fprintln(out)
			curves = append(curves, curve)
		}
	}
	fmt.Fprintln(out)
	if plot == "" {
		return nil
	}
	return drawCurves(plot, curves)
}

// A fleet is the clients of one library. Each request locks a name of its own.
type fleet struct {
	peers    []peer
	names    atomic.Int64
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
	f.closedLoop(ctx, 20*fleetSize) // opens the connections

	limited, unlimit := context.WithCancel(ctx)
	var limits errgroup.Group
	for _, s := range m.servers {
		limits.Go(func() error { return s.limitCPU(limited) })
	}
	curve = loadCurve{library: c.name, masters: masters}
	for workers := 5 * fleetSize; workers <= 20*fleetSize; workers *= 2 {
		curve.capacity = max(curve.capacity, f.closedLoop(ctx, workers))
	}
	served := make([]atomic.Int64, len(loads))
	for i, load := range loads {
		f.offer(ctx, load*curve.capacity, settleTime, new(atomic.Int64))
		f.offer(ctx, load*curve.capacity, measureTime, &served[i])
	}
	f.requests.Wait()
	for i := range served {
		curve.served = append(curve.served, float64(served[i].Load())/measureTime.Seconds())
	}
	for _, lease := range held {
		if lease.Validity() == 0 {
			curve.lost++
		}
	}
	unlimit()
	return curve, limits.Wait()
}

// request acquires and releases a lock, and counts that in served if the acquire succeeds in time.
func (f *fleet) request(ctx context.Context, served *atomic.Int64) {
	n := f.names.Add(1)
	waitCtx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if l, err := f.peers[n%fleetSize].acquire(waitCtx, strconv.FormatInt(n, 10)); err == nil {
		if waitCtx.Err() == nil {
			served.Add(1)
		}
		_ = l.Release(ctx) // the work is done either way
	}
}

// closedLoop returns the locks per second of workers that each make one request after another.
func (f *fleet) closedLoop(ctx context.Context, workers int) float64 {
	var served atomic.Int64
	var stop atomic.Bool
	for range workers {
		f.requests.Go(func() {
			for !stop.Load() && ctx.Err() == nil {
				f.request(ctx, &served)
			}
		})
	}
	await.Sleep(settleTime/4, ctx.Done(), nil)
	before := served.Load()
	await.Sleep(settleTime, ctx.Done(), nil)
	rate := float64(served.Load()-before) / settleTime.Seconds()
	stop.Store(true)
	f.requests.Wait()
	return rate
}

// offer starts requests at a fixed rate, however many are still waiting.
func (f *fleet) offer(ctx context.Context, perSecond float64, d time.Duration, served *atomic.Int64) {
	start := time.Now()
	for i := 0.0; i < perSecond*d.Seconds() && ctx.Err() == nil; i++ {
		await.Sleep(time.Until(start.Add(time.Duration(i/perSecond*float64(time.Second)))), ctx.Done(), nil)
		f.requests.Go(func() { f.request(ctx, served) })
	}
}
