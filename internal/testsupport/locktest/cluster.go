package locktest

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
	"github.com/redquorum/locks/redlock"
)

// NodeTimeout is the timeout of every in-memory node.
const NodeTimeout = 100 * time.Millisecond

// world is a set of masters in memory, under the clock of a bubble.
type Cluster struct {
	T       *testing.T
	Nodes   []*memnode.Node
	Options []redlock.ClientOption // of all clients that come
}

// client returns a client over the masters, with lines of its own to them.
func (cl *Cluster) Client(opts ...redlock.ClientOption) *Client {
	cl.T.Helper()
	return cl.ClientWithClock(drift.Plain{}, opts...)
}

func (cl *Cluster) ClientWithClock(clock drift.Clock, opts ...redlock.ClientOption) *Client {
	cl.T.Helper()
	return cl.NewClient(clock, append([]redlock.ClientOption{redlock.WithNodeTimeout(NodeTimeout)}, opts...)...)
}

// tiny returns a client for TTLs that the limit does not fit into.
func (cl *Cluster) ShortTTLClient(opts ...redlock.ClientOption) *Client {
	cl.T.Helper()
	return cl.NewClient(drift.Plain{}, opts...)
}

func (cl *Cluster) NewClient(clock drift.Clock, opts ...redlock.ClientOption) *Client {
	cl.T.Helper()
	p := &Client{}
	nodes := make([]node.Node, len(cl.Nodes))
	for i, n := range cl.Nodes {
		p.Links = append(p.Links, &Link{Node: n})
		nodes[i] = p.Links[i]
	}
	quiet := redlock.WithLogger(slog.New(slog.DiscardHandler))
	c, err := bridge.Redlock.New(nodes, clock, slices.Concat([]redlock.ClientOption{quiet}, cl.Options, opts)...)
	if err != nil {
		cl.T.Fatal(err)
	}
	p.Client = c
	cl.T.Cleanup(func() { _ = c.Close() })
	return p
}

// majority is the least number of nodes that decide.
func (cl *Cluster) Majority() []*memnode.Node { return cl.Nodes[:len(cl.Nodes)/2+1] }

// minority is the greatest number of nodes that may fail.
func (cl *Cluster) Minority() []*memnode.Node { return cl.Nodes[:(len(cl.Nodes)-1)/2] }

// locks returns the locks on all nodes, of names under the default prefix.
func (cl *Cluster) Locks() []string {
	return cl.Keys(func(k string) bool { return strings.HasPrefix(k, "lock:") })
}

// litter returns everything that is neither a lock nor what must outlive it: a fencing counter, the last number of a line.
func (cl *Cluster) LeakedKeys() []string {
	return cl.Keys(func(k string) bool {
		return !strings.HasPrefix(k, "lock:") && !IsCounterKey(k) && !strings.HasSuffix(k, ":seats")
	})
}

func (cl *Cluster) Keys(want func(k string) bool) (found []string) {
	for _, n := range cl.Nodes {
		for _, k := range n.Keys() {
			if !IsRestartKey(k) && want(k) {
				found = append(found, n.String()+" "+k)
			}
		}
	}
	return found
}

// wantFree checks that no lock is on any node.
func (cl *Cluster) WantFree() {
	cl.T.Helper()
	synctest.Wait()
	if left := cl.Locks(); len(left) > 0 {
		cl.T.Errorf("left behind: %q", left)
	}
}

// wantLocks checks that so many nodes hold some lock.
func (cl *Cluster) WantLocks(n int) {
	cl.T.Helper()
	synctest.Wait()
	if got := cl.Locks(); len(got) != n {
		cl.T.Errorf("locks on the nodes: %q, want %d", got, n)
	}
}

// bare returns a lease that only the first two of three nodes know of.
func (cl *Cluster) AcquireBareQuorum(newLock Factory, opts ...redlock.Option) *redlock.Lease {
	cl.T.Helper()
	c := cl.Client()
	c.Links[2].Inject(Disconnect)
	return Acquire(cl.T, newLock(c.Client, opts...))
}

// rollingRestart restarts the given masters without their data, 15 s apart, and checks that other names stay available.
func (cl *Cluster) RollingRestart(masters ...int) {
	cl.T.Helper()
	c := cl.Client()
	for _, i := range masters {
		RestartEmpty(cl.Nodes[i])
		WantErr(cl.T, TryUnrelated(cl.T, c), nil)
		time.Sleep(15 * time.Second)
	}
}

// slowClient returns a client that tolerates round trips of several seconds.
func (cl *Cluster) SlowClient() *Client {
	return cl.Client(redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(20*time.Second))
}

// wantIdle checks that nothing but fencing counters is left, once every TTL and heartbeat has passed.
func (cl *Cluster) WantNoLeaks(after time.Duration) {
	cl.T.Helper()
	time.Sleep(after)
	synctest.Wait()
	if left := append(cl.Locks(), cl.LeakedKeys()...); len(left) > 0 {
		cl.T.Errorf("left behind %v after all is over: %d keys, as %q", after, len(left), left[:min(6, len(left))])
	}
}

// unguarded is for worlds in which masters come back that have forgotten nothing, or nothing that matters, and in which more
// of them do so than may be in quarantine.
var Unguarded = []redlock.ClientOption{redlock.WithRestartGuard(false)}

// maxTTL is for worlds in which masters forget: none is in quarantine for longer.
func MaxTTL(d time.Duration) []redlock.ClientOption {
	return []redlock.ClientOption{redlock.WithTTL(d), redlock.WithMaxTTL(d)}
}

// bubble runs f over n masters in a bubble of its own.
func Run(t *testing.T, n int, f func(t *testing.T, cl *Cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		cl := &Cluster{T: t, Options: []redlock.ClientOption{redlock.WithMaxTTL(24 * time.Hour)}}
		for i := range n {
			cl.Nodes = append(cl.Nodes, memnode.New(fmt.Sprintf("n%d", i+1), NodeTimeout))
			nodetest.Serve(t, cl.Nodes[i])
			t.Cleanup(cl.Nodes[i].Thaw)
			bootstrap(cl.Nodes[i])
		}
		f(t, cl)
	})
}

// forgetting bubbles have masters that forget, and clients whose leases last a minute at most.
func RunWithDefaultMaxTTL(t *testing.T, n int, f func(t *testing.T, cl *Cluster)) {
	t.Helper()
	Run(t, n, func(t *testing.T, cl *Cluster) {
		cl.Options = nil
		f(t, cl)
	})
}

// deploy makes the node one that remembers, as the first client does.
func bootstrap(n node.Node) {
	guard := node.NewRestartGuard("lock", time.Minute)
	seen := nodetest.Ask(n, &node.Op{Kind: node.Check, Guard: guard}).Restart.Record
	nodetest.Ask(n, &node.Op{Kind: node.Check, Guard: guard, Expected: seen})
}

// peer is a client with its lines to the masters.
type Client struct {
	*redlock.Client
	Links []*Link
}

// sent returns the operations of that kind on the first line.
func (p *Client) Sent(kind node.Kind) []SentOp { return p.Links[0].Sent(kind) }

// meddle sets the meddler of all lines, or of none if f is nil.
func (p *Client) Inject(f Injector) {
	for _, l := range p.Links {
		l.Inject(f)
	}
}

// busy makes every node take a time for each operation, one after the other: what comes faster waits in the client's queue.
func (p *Client) Throttle(each time.Duration) {
	for _, l := range p.Links {
		var mu sync.Mutex
		var free time.Time // when all that came before is done
		l.Inject(func(*node.Op) Fault {
			mu.Lock()
			defer mu.Unlock()
			now := time.Now()
			if free.Before(now) {
				free = now
			}
			free = free.Add(each)
			return Fault{Queue: free.Sub(now)}
		})
	}
}

// hold lets somebody hold the lock for as long as the bubble lives.
func Hold(t *testing.T, cl *Cluster) *redlock.Lease {
	t.Helper()
	return Acquire(t, cl.Client().Mutex("a", redlock.WithTTL(24*time.Hour)))
}

// scatterCounters makes every node's counter another.
func ScatterCounters(t *testing.T, cl *Cluster) {
	t.Helper()
	for i, n := range cl.Nodes {
		floor := time.Now().Add(time.Duration(i) * 100 * time.Millisecond).UnixMicro()
		nodetest.Ask(n, &node.Op{Kind: node.Acquire, Keys: []node.Keys{Keys(t, "a")}, Holder: "x", TTL: time.Second, Floor: floor, CounterTTL: time.Hour})
		nodetest.Ask(n, &node.Op{Kind: node.Release, Keys: []node.Keys{Keys(t, "a")}, Holder: "x"})
	}
}
