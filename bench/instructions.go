package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/metrics"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"github.com/redquorum/locks/redlock"
)

const (
	// burstSize is one operation that is sent alone, plus a full batch that queues behind it.
	burstSize = 1 + 32
	// A workload runs at both sizes. The difference excludes the start of the client.
	fewLocks, manyLocks = 2 * burstSize, 34 * burstSize
)

// A workload acquires and releases n different locks on one master.
type workload func(ctx context.Context, addrs []string, n int) error

// instructions checks the master's instructions per lock. They depend on its build, so limits are relative to redsync.
func (c *checker) instructions(ctx context.Context) (err error) {
	dir, err := os.MkdirTemp("", "redlock-callgrind-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	p := profiler{file: filepath.Join(dir, "profile")}
	p.masters, err = startMasters(ctx, 1,
		"valgrind", "--tool=callgrind", "--vgdb=no", "--dump-before=echoCommand", "--callgrind-out-file="+p.file)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.masters.stop()) }()
	// The server's periodic work and its slow log depend on the machine's speed, so keep them to a minimum.
	for setting, value := range map[string]string{"hz": "1", "slowlog-log-slower-than": "-1"} {
		if err := p.masters.servers[0].admin.ConfigSet(ctx, setting, value).Err(); err != nil {
			return err
		}
	}
	base, err := p.perLock(ctx, oneAtATime(openPatientRedsync))
	if err != nil {
		return fmt.Errorf("%s: %w", reference, err)
	}
	fmt.Fprintf(c.out, "\nThe master's instructions per lock, as a multiple of the %.0f for %s:\n", base, reference)
	for _, variant := range []struct {
		name  string
		work  workload
		limit float64
	}{
		{ours, oneAtATime(openRedlock(patient...)), 3.8},
		{oursGuarded, oneAtATime(openGuarded(patient...)), 4.25},
		{fmt.Sprintf("%s, %d at once", oursGuarded, burstSize), inBursts, 2.08},
		{oursGuarded + " permit", oneAtATime(openGuardedDo(namedSemaphore)), 11.6},
		{oursGuarded + " reader", oneAtATime(openGuardedDo(namedReader)), 9.8},
		{oursGuarded + " writer", oneAtATime(openGuardedDo(namedWriter)), 9.3},
		{ours + " permit that waits", waitingLeases(0), 37.5},
		{ours + " permit that waits 5 s", waitingLeases(5 * time.Second), 49},
	} {
		count, err := p.perLock(ctx, variant.work)
		if err != nil {
			return fmt.Errorf("%s: %w", variant.name, err)
		}
		c.atMost(fmt.Sprintf("%s: %.0f instructions", variant.name, count), count/base, variant.limit)
	}
	return nil
}

// A profiler counts the instructions of one master. Callgrind writes a numbered dump whenever the master runs ECHO.
type profiler struct {
	masters *masters
	file    string
	dumps   int
}

func (p *profiler) perLock(ctx context.Context, work workload) (float64, error) {
	var counts []float64
	for _, n := range []int{burstSize, fewLocks, manyLocks} { // the first run loads the scripts
		if err := errors.Join(work(ctx, p.masters.addrs(), n), p.masters.flush(ctx)); err != nil {
			return 0, err
		}
		count, err := p.dump(ctx)
		if err != nil {
			return 0, err
		}
		counts = append(counts, count)
	}
	return (counts[2] - counts[1]) / (manyLocks - fewLocks), nil
}

// dump returns the number of instructions since the previous dump.
func (p *profiler) dump(ctx context.Context) (float64, error) {
	if err := p.masters.servers[0].admin.Echo(ctx, "dump").Err(); err != nil {
		return 0, err
	}
	p.dumps++
	text, err := os.ReadFile(p.file + "." + strconv.Itoa(p.dumps))
	if err != nil {
		return 0, fmt.Errorf("no dump from callgrind; redis-server must have the symbol echoCommand: %w", err)
	}
	total := regexp.MustCompile(`(?m)^summary: (\d+)`).FindSubmatch(text)
	if total == nil {
		return 0, errors.New("callgrind's profile has no summary")
	}
	return strconv.ParseFloat(string(total[1]), 64)
}

// openPatientRedsync gives redsync the same timeout as the patient options.
func openPatientRedsync(addrs []string) (peer, error) {
	opened, err := openRedsync(addrs)
	p, _ := opened.(redsyncPeer)
	p.options = []redsync.Option{redsync.WithExpiry(50 * time.Second), redsync.WithTimeoutFactor(0.2)}
	return p, err
}

// openGuardedDo opens a patient client with the restart guard, for one kind of lock.
func openGuardedDo(newLock namedLockFactory) func([]string) (peer, error) {
	return func(addrs []string) (peer, error) {
		opened, err := openGuarded(patient...)(addrs)
		p, _ := opened.(redlockPeer)
		return doPeer{p, newLock}, err
	}
}

func oneAtATime(open func([]string) (peer, error)) workload {
	return func(ctx context.Context, addrs []string, n int) error {
		p, err := open(addrs)
		if err != nil {
			return err
		}
		return errors.Join(lockEach(ctx, p, n), p.close())
	}
}

// inBursts is a workload whose batches always have the same size.
func inBursts(ctx context.Context, addrs []string, n int) (err error) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // for waitUntilIdle
	if err := skipQuarantine(addrs[0]); err != nil {
		return err
	}
	var g gate
	conn := redis.NewClient(&redis.Options{Addr: addrs[0], Dialer: g.dial, ReadTimeout: time.Minute})
	defer func() { err = errors.Join(err, conn.Close()) }()
	client, err := redlock.New([]*redis.Client{conn}, append(slices.Clone(patient), redlock.WithRestartGuard(true))...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Close()) }()
	leases := make([]*redlock.Lease, burstSize)
	for first := 0; first < n && err == nil; first += burstSize {
		err = g.burst(func(i int) (err error) {
			leases[i], err = client.Mutex(lockName(first + i)).Acquire(ctx)
			return err
		})
		if err == nil {
			err = g.burst(func(i int) error { return leases[i].Release(ctx) })
		}
	}
	return err
}

// A gate delays writes to its connections while it is locked.
type gate struct{ mu sync.RWMutex }

// burst makes burstSize concurrent calls. It delays the command of the first until all others have queued behind it.
func (g *gate) burst(call func(i int) error) error {
	var calls errgroup.Group
	waitUntilIdle()
	g.mu.Lock()
	for i := range burstSize {
		calls.Go(func() error { return call(i) })
		waitUntilIdle()
	}
	g.mu.Unlock()
	return calls.Wait()
}

// waitUntilIdle returns when all other goroutines are blocked. GOMAXPROCS must be 1.
func waitUntilIdle() {
	runnable := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	for metrics.Read(runnable); runnable[0].Value.Uint64() > 0; metrics.Read(runnable) {
		runtime.Gosched()
	}
}

func (g *gate) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return gatedConn{conn, g}, nil
}

type gatedConn struct {
	net.Conn

	gate *gate
}

// Write waits until the gate is unlocked.
func (c gatedConn) Write(data []byte) (int, error) {
	c.gate.mu.RLock()
	defer c.gate.mu.RUnlock()
	return c.Conn.Write(data)
}
