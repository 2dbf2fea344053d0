package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"
)

// semaphoreWarmUp is the start of a load, which counts toward neither throughput nor utilization.
const semaphoreWarmUp = 500 * time.Millisecond

// semaphoreLoads saturate the semaphore, except for the last.
var semaphoreLoads = []semaphoreLoad{
	{Permits: 10, Clients: 4, Callers: 40, Hold: 50 * time.Millisecond},
	{Permits: 10, Clients: 4, Callers: 40, Hold: 5 * time.Millisecond},
	{Permits: 50, Clients: 20, Callers: 100, Hold: 50 * time.Millisecond},
	{Permits: 50, Clients: 20, Callers: 100, Hold: 5 * time.Millisecond},
	{Permits: 50, Clients: 4, Callers: 20, Hold: 5 * time.Millisecond},
}

// compareSemaphores prints what one busy semaphore serves, and whether it keeps its limit.
func (p *plan) compareSemaphores(ctx context.Context, out io.Writer) error {
	fmt.Fprintf(out, "One semaphore, medians of %d repetitions of %v; the most holders are those of any repetition\n\n", p.reps, p.duration)
	fmt.Fprintln(out, "masters permits callers  hold  library                   leases/s  in use  most holders  longest wait ms  master µs/lease")
	for _, masters := range []int{1, 3} {
		for _, load := range semaphoreLoads {
			runs, err := p.playByTurns(ctx, masters, load)
			if err != nil {
				return err
			}
			for i, library := range semaphoreLibraries {
				fmt.Fprintf(out, "%7d%8d%8d%6v  %-16s%18v%7.0f%%%14.0f%17.0f%17.0f\n",
					masters, load.Permits, load.Callers, load.Hold, library.name,
					spreadOf(runs[i], semaphoreRun.leasesPerSecond),
					spreadOf(runs[i], semaphoreRun.percentInUse).median,
					spreadOf(runs[i], semaphoreRun.mostHolders).highest,
					spreadOf(runs[i], semaphoreRun.longestWaitMillis).median,
					spreadOf(runs[i], semaphoreRun.masterMicrosPerLease).median)
			}
		}
	}
	return nil
}

// playByTurns returns the repetitions of load for each of semaphoreLibraries.
func (p *plan) playByTurns(ctx context.Context, masters int, load semaphoreLoad) (runs [][]semaphoreRun, err error) {
	m, err := startMasters(ctx, masters)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, m.stop()) }()
	load.Addrs, load.Length = m.addrs(), semaphoreWarmUp+p.duration
	runs = make([][]semaphoreRun, len(semaphoreLibraries))
	for range p.reps {
		for i, library := range semaphoreLibraries {
			r := semaphoreRun{load: load}
			r.masterCPU, err = m.cpuDuring(ctx, func() (err error) {
				ctx, cancel := context.WithTimeout(ctx, load.Length+patience)
				defer cancel()
				r.uses, err = library.play(ctx, load)
				return err
			})
			if err != nil {
				return nil, fmt.Errorf("%s: %w", library.name, err)
			}
			runs[i] = append(runs[i], r)
		}
	}
	return runs, nil
}

// A semaphoreRun is one repetition of a load.
type semaphoreRun struct {
	load      semaphoreLoad
	uses      []permitUse
	masterCPU time.Duration
}

func (r semaphoreRun) measuredSeconds() float64 { return (r.load.Length - semaphoreWarmUp).Seconds() }

func (r semaphoreRun) leasesPerSecond() float64 {
	leases := 0
	for _, u := range r.uses {
		if semaphoreWarmUp <= u.Granted && u.Granted < r.load.Length {
			leases++
		}
	}
	return float64(leases) / r.measuredSeconds()
}

func (r semaphoreRun) percentInUse() float64 {
	var held time.Duration
	for _, u := range r.uses {
		held += max(0, min(u.Done, r.load.Length)-max(u.Granted, semaphoreWarmUp))
	}
	return 100 * held.Seconds() / r.measuredSeconds() / float64(r.load.Permits)
}

func (r semaphoreRun) mostHolders() float64 {
	changes := map[time.Duration]int{}
	for _, u := range r.uses {
		changes[u.Granted]++
		changes[u.Done]--
	}
	holders, most := 0, 0
	for _, at := range slices.Sorted(maps.Keys(changes)) {
		holders += changes[at]
		most = max(most, holders)
	}
	return float64(most)
}

func (r semaphoreRun) longestWaitMillis() float64 {
	return spreadOf(r.uses, func(u permitUse) float64 { return micros(u.Granted-u.Asked) / 1000 }).highest
}

func (r semaphoreRun) masterMicrosPerLease() float64 {
	return micros(r.masterCPU) / float64(len(r.uses))
}
