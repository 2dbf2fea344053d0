package redlock_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// defaultTimeout is the node timeout for the default TTL.
const defaultTimeout = 500 * time.Millisecond

// fleet is a set of clients with default settings, each with its own connections to masters of limited capacity.
type fleet struct {
	t       *testing.T
	masters []*memnode.Master
	clients []*redlock.Client
	rand    *rand.Rand
	names   int // used so far
	callers sync.WaitGroup
}

func runFleet(t *testing.T, masters, clients int, f func(t *testing.T, fl *fleet)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		fl := &fleet{t: t, rand: rand.New(rand.NewPCG(1, 2))}
		for i := range masters {
			fl.masters = append(fl.masters, memnode.NewMaster(fmt.Sprint("n", i)))
			fl.masters[i].Establish("lock")
		}
		for i := range clients {
			nodes := make([]node.Node, masters)
			for j, m := range fl.masters {
				nodes[j] = m.Connect(defaultTimeout)
			}
			c, err := bridge.Redlock.New(nodes, drift.Plain{}, redlock.WithLogger(slog.New(slog.DiscardHandler)), locktest.Seeded(i))
			locktest.WantErr(t, err, nil)
			t.Cleanup(func() { _ = c.Close() })
			fl.clients = append(fl.clients, c)
		}
		defer fl.callers.Wait()
		f(t, fl)
	})
}

func (fl *fleet) each(f func(m *memnode.Master)) {
	for _, m := range fl.masters {
		f(m)
	}
}

// hold acquires n leases that extend themselves. It returns a function that counts those that were lost.
func (fl *fleet) hold(n int) (lost func() int) {
	var leases []*redlock.Lease
	for i := range n {
		job := fl.clients[i%len(fl.clients)].Mutex(fmt.Sprint("job", i), redlock.WithAutoExtend(true))
		leases = append(leases, locktest.Acquire(fl.t, job))
	}
	return func() int {
		return len(slices.DeleteFunc(slices.Clone(leases), func(l *redlock.Lease) bool { return l.Validity() > 0 }))
	}
}

// requestFunc runs work under a lock, as one kind of caller does.
type requestFunc func(ctx context.Context, c *redlock.Client, name string, work func(context.Context) error) error

// offer starts requests at random times, for distinct names. It returns the number of them that get their lock, which is
// final once the callers have returned.
func (fl *fleet) offer(perSecond int, d time.Duration, do requestFunc) *atomic.Int64 {
	served := new(atomic.Int64)
	for end := time.Now().Add(d); time.Now().Before(end); fl.names++ {
		c, name := fl.clients[fl.rand.IntN(len(fl.clients))], fmt.Sprint("order", fl.names)
		fl.callers.Go(func() {
			_ = do(fl.t.Context(), c, name, func(context.Context) error {
				served.Add(1)
				return nil
			})
		})
		time.Sleep(time.Duration(fl.rand.ExpFloat64() * float64(time.Second) / float64(perSecond)))
	}
	return served
}

// burst makes n simultaneous requests through the first client, and returns how many have failed.
func (fl *fleet) burst(n int, do requestFunc) int {
	var failed atomic.Int64
	for i := range n {
		fl.callers.Go(func() {
			if do(fl.t.Context(), fl.clients[0], fmt.Sprint("item", i), locktest.Noop) != nil {
				failed.Add(1)
			}
		})
	}
	fl.callers.Wait()
	return int(failed.Load())
}

type lockFunc func(c *redlock.Client, name string) redlock.Locker

var overloadLocks = map[string]lockFunc{
	"mutex":      func(c *redlock.Client, name string) redlock.Locker { return c.Mutex(name) },
	"fair mutex": func(c *redlock.Client, name string) redlock.Locker { return c.Mutex(name, redlock.WithFair(true)) },
	"group":      func(c *redlock.Client, name string) redlock.Locker { return c.Group([]string{name, name + "b"}) },
	"semaphore":  func(c *redlock.Client, name string) redlock.Locker { return c.Semaphore(name, 3) },
	"reader":     func(c *redlock.Client, name string) redlock.Locker { return c.RWMutex(name).Reader() },
	"writer":     func(c *redlock.Client, name string) redlock.Locker { return c.RWMutex(name).Writer() },
	"one semaphore": func(c *redlock.Client, _ string) redlock.Locker {
		return c.Semaphore("pool", 100_000)
	},
	"one read lock": func(c *redlock.Client, _ string) redlock.Locker { return c.RWMutex("catalog").Reader() },
}

func withDeadline(wait time.Duration, lock lockFunc) requestFunc {
	return func(ctx context.Context, c *redlock.Client, name string, work func(context.Context) error) error {
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		return redlock.Do(ctx, lock(c, name), work)
	}
}

// canceledAfter is a request of an HTTP server, which has no deadline.
func canceledAfter(wait time.Duration, lock lockFunc) requestFunc {
	return func(ctx context.Context, c *redlock.Client, name string, work func(context.Context) error) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer time.AfterFunc(wait, cancel).Stop()
		return redlock.Do(ctx, lock(c, name), work)
	}
}
