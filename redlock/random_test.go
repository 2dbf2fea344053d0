package redlock_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/randtest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// I1, I3 and I7 hold while one random node at a time fails, and no keys leak.
func TestRandomFaults_AllPrimitives(t *testing.T) {
	locktest.SkipIfShort(t)
	t.Parallel()
	const length = 20 * time.Second
	for name, h := range primitives {
		for _, nodes := range []int{3, 5} {
			t.Run(fmt.Sprint(name, ", ", nodes, " nodes"), func(t *testing.T) {
				seed := randtest.Seed(t)
				locktest.Run(t, nodes, func(t *testing.T, cl *locktest.Cluster) {
					cl.Options = locktest.MaxTTL(longestTTL)
					c := &invariantChecker{
						t: t, seed: seed, maxHolders: h.maxHolders, ordered: h.ordered, maxHold: 300 * time.Millisecond,
						live: map[*redlock.Lease]trackedLease{}, tokens: map[string]bool{}, last: map[string]fencing.Token{},
					}
					var clients []*locktest.Client
					for range 6 {
						clients = append(clients, cl.Client())
					}
					ctx, cancel := context.WithTimeout(t.Context(), length)
					defer cancel()
					var wg sync.WaitGroup
					for i, p := range clients {
						rnd := rand.New(rand.NewPCG(seed, uint64(i)))
						wg.Go(func() {
							c.work(ctx, func() (redlock.Locker, trackedLease) {
								ttl := []time.Duration{500 * time.Millisecond, time.Second, longestTTL}[rnd.IntN(3)]
								return h.newLock(p.Client, rnd, []redlock.Option{
									redlock.WithTTL(ttl), redlock.WithAutoExtend(rnd.IntN(2) == 0),
								})
							}, rnd)
						})
					}
					injectRandomFaults(ctx, cl, clients, rand.New(rand.NewPCG(seed, 99)))
					wg.Wait()
					c.finish(cl, length)
				})
			})
		}
	}
}

// I1, I2, I3 and I5 hold while one real master at a time is frozen or restarted empty. REDLOCK_SOAK (make soak) sets
// the duration, adds clients and checks for memory and goroutine leaks, which requires that no other test runs.
func TestRandomFaults_RealMasters(t *testing.T) {
	t.Parallel()
	redistest.Require(t)
	for name, p := range primitives {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			soak := os.Getenv("REDLOCK_SOAK")
			if soak == "" {
				contend(t, p, 3*time.Second, 4)
				return
			}
			d, err := time.ParseDuration(soak)
			if err != nil {
				t.Fatalf("REDLOCK_SOAK: %v", err)
			}
			memory, goroutines := footprint()
			t.Run("soak", func(t *testing.T) { contend(t, p, d, 64) })
			redistest.Eventually(t, "memory and goroutines return to the baseline", func() bool {
				m, g := footprint()
				return m < memory+1<<20 && g <= goroutines
			})
		})
	}
}

// A trackedLease is a lease known to an invariantChecker.
type trackedLease struct {
	lease *redlock.Lease
	names []string
	reads bool
}

// invariantChecker checks the holder limit and the tokens of one primitive at every grant. A lease counts until its own
// deadline.
type invariantChecker struct {
	t          *testing.T
	seed       uint64
	maxHolders int           // per name, excluding readers
	ordered    bool          // leases are exclusive, so tokens must increase
	maxHold    time.Duration // doubled if the lease is extended
	// dumpMasters, if set, describes the masters' state for failure messages.
	dumpMasters func() string

	mu     sync.Mutex
	live   map[*redlock.Lease]trackedLease // until their release begins
	tokens map[string]bool                 // by name and token
	last   map[string]fencing.Token        // by name, for exclusive leases
	grants int
}

func (c *invariantChecker) granted(u trackedLease) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.live[u.lease] = u
	c.grants++
	token := u.lease.Token()
	for _, name := range u.names {
		readers, others := 0, 0
		for _, v := range c.live {
			switch {
			case !slices.Contains(v.names, name) || v.lease.Validity() == 0:
			case v.reads:
				readers++
			default:
				others++
			}
		}
		if others > c.maxHolders || others > 0 && readers > 0 {
			c.t.Errorf("seed %d, %v: %q has %d holders and %d readers%s", c.seed, time.Now(), name, others, readers, c.dump())
		}
		if token <= c.last[name] && u.lease.Validity() > 0 { // an expired lease may be recorded after its successor
			c.t.Errorf("seed %d, %v: token %d of %q after %d", c.seed, time.Now(), token, name, c.last[name])
		}
		if c.ordered && !u.reads {
			c.last[name] = max(c.last[name], token)
		}
		stamp := fmt.Sprint(name, " ", token)
		if c.tokens[stamp] {
			c.t.Errorf("seed %d: two leases of %q have the token %d", c.seed, name, token)
		}
		c.tokens[stamp] = true
	}
}

// dump describes the live leases and the masters' keys, if dumpMasters is set.
func (c *invariantChecker) dump() string {
	if c.dumpMasters == nil {
		return ""
	}
	var b strings.Builder
	for l, u := range c.live {
		fmt.Fprintf(&b, "\nlease %s of %v, reads %v, token %d, valid for %v", l.Holder(), u.names, u.reads, l.Token(),
			l.Validity())
	}
	return b.String() + c.dumpMasters()
}

func (c *invariantChecker) ended(l *redlock.Lease) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.live, l)
}

// work acquires, holds and releases until ctx ends.
func (c *invariantChecker) work(ctx context.Context, handle func() (redlock.Locker, trackedLease), rnd *rand.Rand) {
	for ctx.Err() == nil {
		l, u := handle()
		attempt, cancel := context.WithTimeout(ctx, time.Duration(rnd.IntN(3000))*time.Millisecond)
		acquire := l.Acquire
		if rnd.IntN(4) == 0 {
			acquire = l.TryAcquire
		}
		lease, err := acquire(attempt)
		cancel()
		if err != nil {
			locktest.Sleep(ctx, time.Duration(rnd.IntN(50))*time.Millisecond)
			continue
		}
		u.lease = lease
		c.granted(u)
		locktest.Sleep(lease.Context(), time.Duration(rnd.Int64N(int64(c.maxHold))))
		if rnd.IntN(4) == 0 {
			_ = lease.Extend(ctx, time.Duration(rnd.IntN(1000)+10)*time.Millisecond)
			locktest.Sleep(lease.Context(), time.Duration(rnd.Int64N(int64(c.maxHold))))
		}
		if rnd.IntN(10) == 0 {
			lease.StopAutoExtend() // abandon the lease
			continue
		}
		c.ended(lease)
		_ = lease.Release(ctx)
	}
}

// finish checks for progress and leaked keys after the faults have healed.
func (c *invariantChecker) finish(cl *locktest.Cluster, length time.Duration) {
	c.t.Helper()
	if c.grants < int(length/time.Second) { // typical runs have over two per second
		c.t.Errorf("seed %d: only %d grants in %v", c.seed, c.grants, length)
	}
	time.Sleep(5 * longestTTL) // let abandoned leases and tickets expire
	if left := append(cl.Locks(), cl.LeakedKeys()...); len(left) > 0 {
		c.t.Errorf("seed %d: leaked keys: %q", c.seed, left)
	}
	if c.t.Failed() {
		c.t.Errorf("seed %d", c.seed)
	}
}

// serve checks that the lock can be acquired after the faults have healed.
func (c *invariantChecker) serve(l redlock.Locker, u trackedLease) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	lease, err := l.Acquire(ctx)
	if err != nil {
		c.t.Errorf("seed %d: not served after recovery: %v", c.seed, err)
		return
	}
	u.lease = lease
	c.granted(u)
	c.ended(lease)
	_ = lease.Release(ctx)
}

// A primitive is a kind of lock and the invariants that it must keep.
type primitive struct {
	maxHolders int
	ordered    bool
	newLock    func(c *redlock.Client, rnd *rand.Rand, opts []redlock.Option) (redlock.Locker, trackedLease)
}

var primitives = map[string]primitive{
	"fair mutex": {1, true, func(c *redlock.Client, rnd *rand.Rand, opts []redlock.Option) (redlock.Locker, trackedLease) {
		return c.Mutex("x", append(opts, redlock.WithFair(rnd.IntN(4) > 0))...), trackedLease{names: []string{"x"}}
	}},
	"groups": {1, true, func(c *redlock.Client, rnd *rand.Rand, opts []redlock.Option) (redlock.Locker, trackedLease) {
		names := []string{"a", "b", "c", "d"}
		rnd.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		names = names[:1+rnd.IntN(3)]
		return c.Group(names, append(opts, redlock.WithFair(rnd.IntN(2) == 0))...), trackedLease{names: names}
	}},
	"semaphore of two": {2, false, func(c *redlock.Client, _ *rand.Rand, opts []redlock.Option) (redlock.Locker, trackedLease) {
		return c.Semaphore("x", 2, opts...), trackedLease{names: []string{"x"}}
	}},
	"semaphore of one": {1, true, func(c *redlock.Client, _ *rand.Rand, opts []redlock.Option) (redlock.Locker, trackedLease) {
		return c.Semaphore("x", 1, opts...), trackedLease{names: []string{"x"}}
	}},
	"readers and writers": {1, true, func(c *redlock.Client, rnd *rand.Rand, opts []redlock.Option) (redlock.Locker, trackedLease) {
		rw := c.RWMutex("x", opts...)
		if rnd.IntN(3) > 0 {
			return rw.Reader(), trackedLease{names: []string{"x"}, reads: true}
		}
		return rw.Writer(), trackedLease{names: []string{"x"}}
	}},
}

// evictMetadata evicts the node's counters and queues, but not its locks.
func evictMetadata(n *memnode.Node) {
	for _, key := range n.Keys() {
		for _, kind := range []string{":fence", ":line", ":seats", ":next"} {
			if strings.Contains(key, kind) {
				n.Evict(key)
			}
		}
	}
}

const longestTTL = 2 * time.Second

// injectRandomFaults fails one master at a time, pausing until every lease has expired or been repaired.
func injectRandomFaults(ctx context.Context, cl *locktest.Cluster, clients []*locktest.Client, rnd *rand.Rand) {
	for ctx.Err() == nil {
		i := rnd.IntN(len(cl.Nodes))
		heal := injectRandomFault(cl.Nodes[i], i, clients, rnd)
		locktest.Sleep(ctx, time.Duration(rnd.IntN(4000))*time.Millisecond)
		heal()
		locktest.Sleep(ctx, longestTTL+500*time.Millisecond)
	}
}

func injectRandomFault(n *memnode.Node, i int, clients []*locktest.Client, rnd *rand.Rand) (heal func()) {
	switch rnd.IntN(6) {
	case 0:
		n.Stop()
		return n.Start
	case 1:
		n.Freeze()
		return n.Thaw
	case 2:
		n.Delay(time.Duration(rnd.IntN(int(3 * locktest.NodeTimeout))))
		return func() { n.Delay(0) }
	case 3:
		evictMetadata(n)
		return func() {}
	}
	for _, c := range clients { // each link gets its own fault
		c.Links[i].Inject([]locktest.Injector{nil, locktest.Disconnect, locktest.DropReply}[rnd.IntN(3)])
	}
	return func() {
		for _, c := range clients {
			c.Links[i].Inject(nil)
		}
	}
}

// footprint returns the live heap size in bytes and the number of goroutines.
func footprint() (memory uint64, goroutines int) {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc, runtime.NumGoroutine()
}

// contend lets two workers of each client contend for d, while masters fail.
func contend(t *testing.T, p primitive, d time.Duration, n int) {
	t.Helper()
	seed := randtest.Seed(t)
	servers := redistest.Start(t, 3)
	c := &invariantChecker{
		t: t, seed: seed, maxHolders: p.maxHolders, ordered: p.ordered, maxHold: 20 * time.Millisecond,
		live: map[*redlock.Lease]trackedLease{}, tokens: map[string]bool{}, last: map[string]fencing.Token{},
		dumpMasters: func() string { return dumpServers(servers) },
	}
	opts := append(locktest.MaxTTL(time.Second), redlock.WithNodeTimeout(100*time.Millisecond))
	clients := locktest.OpenMany(t, n, servers, opts...)
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	var wg sync.WaitGroup
	for i := range 2 * n {
		rnd := rand.New(rand.NewPCG(seed, uint64(i)))
		handle := func() (redlock.Locker, trackedLease) {
			ttl := []time.Duration{500 * time.Millisecond, time.Second}[rnd.IntN(2)]
			return p.newLock(clients[i%n], rnd, []redlock.Option{
				redlock.WithTTL(ttl), redlock.WithAutoExtend(rnd.IntN(2) == 0),
			})
		}
		wg.Go(func() { c.work(ctx, handle, rnd) })
	}
	injectServerFaults(ctx, t, locktest.Open(t, servers, opts...), servers, rand.New(rand.NewPCG(seed, 99)))
	wg.Wait()
	// This client has no restart guard, so it is safe only after every lease has ended.
	unguarded := locktest.Open(t, servers, redlock.WithRestartGuard(false), redlock.WithTTL(15*time.Second))
	for i := range 2 * n {
		wg.Go(func() { c.serve(p.newLock(unguarded, rand.New(rand.NewPCG(seed, uint64(100+i))), nil)) })
	}
	wg.Wait()
	t.Logf("%d grants", c.grants)
	locktest.AwaitNoLeaks(t, servers)
	redistest.Eventually(t, "no subscriptions remain", func() bool {
		return len(servers[0].DB.PubSubChannels(context.Background(), "*").Val()) == 0
	})
}

// dumpServers describes the clock and the keys of each reachable server.
func dumpServers(servers []*redistest.Server) string {
	var b strings.Builder
	for _, s := range servers {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		now, err := s.DB.Time(ctx).Result()
		fmt.Fprintf(&b, "\n%s at %d (%v)", s.Addr, now.UnixMilli(), err)
		keys, _ := s.DB.Keys(ctx, "*").Result()
		for _, key := range keys {
			value, err := s.DB.Get(ctx, key).Result()
			if err != nil { // not a string
				for _, m := range s.DB.ZRangeWithScores(ctx, key, 0, -1).Val() {
					value += fmt.Sprintf("%v: %.0f, ", m.Member, m.Score)
				}
			}
			fmt.Fprintf(&b, "\n  %s = %s for %v", key, value, s.DB.PTTL(ctx, key).Val())
		}
		cancel()
	}
	return b.String()
}

// injectServerFaults fails one server at a time until ctx is done, and leaves all healthy. After a restart it waits for
// the quarantine to end.
func injectServerFaults(ctx context.Context, t *testing.T, probe *redlock.Client, servers []*redistest.Server, rnd *rand.Rand) {
	for ctx.Err() == nil {
		s := servers[rnd.IntN(len(servers))]
		if rnd.IntN(3) > 0 {
			s.Freeze()
			locktest.Sleep(ctx, time.Duration(50+rnd.IntN(1500))*time.Millisecond)
			s.Thaw()
		} else {
			s.Kill()
			s.Restart()
			s.WaitUp()
			_ = locktest.AcquireOnAll(t, probe.Mutex("probe"), servers).Release(ctx) // expires soon if the release fails
		}
		locktest.Sleep(ctx, time.Duration(rnd.IntN(500))*time.Millisecond)
	}
}
