package redlock_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/quorum"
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

// overloadCase is a fleet and its callers.
type overloadCase struct {
	name             string
	masters, clients int
	capacity         int // in locks per second, each of which takes two operations
	roundTrip        time.Duration
	do               requestFunc
}

func overloadCases() []overloadCase {
	mutex := overloadLocks["mutex"]
	cases := []overloadCase{
		{"three masters", 3, 5, 200, time.Millisecond, withDeadline(time.Second, mutex)},
		{"short deadline", 1, 5, 200, time.Millisecond, withDeadline(150*time.Millisecond, mutex)},
		{"canceled", 1, 5, 200, time.Millisecond, canceledAfter(time.Second, mutex)},
		{"canceled, fair", 1, 5, 200, time.Millisecond, canceledAfter(time.Second, overloadLocks["fair mutex"])},
		{"distant", 1, 1, 200, 80 * time.Millisecond, withDeadline(time.Second, mutex)},
		{"many clients", 1, locktest.Size(200, 40), locktest.Size(1500, 300), time.Millisecond, withDeadline(time.Second, mutex)},
	}
	for name, lock := range overloadLocks {
		for _, masters := range locktest.Cases(1, 3, 5) {
			cases = append(cases, overloadCase{
				fmt.Sprint(name, " on ", masters), masters, 3, locktest.Size(300, 150), time.Millisecond, withDeadline(time.Second, lock),
			})
		}
	}
	return cases
}

func TestOverload_KeepsThroughputAndLeases(t *testing.T) {
	for _, tt := range overloadCases() {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			runFleet(t, tt.masters, tt.clients, func(t *testing.T, fl *fleet) {
				lost := fl.hold(10)
				fl.each(func(m *memnode.Master) { m.Capacity(2 * tt.capacity); m.Delay(tt.roundTrip) })
				const long = 8 // seconds: with the other phases, longer than a TTL
				fl.offer(2*tt.capacity, 2*time.Second, tt.do)
				rush := fl.offer(2*tt.capacity, long*time.Second, tt.do)
				fl.offer(8*tt.capacity, time.Second, tt.do)
				fl.offer(tt.capacity*7/10, 2*time.Second, tt.do)
				first := fl.names
				after := fl.offer(tt.capacity*7/10, time.Second, tt.do)
				fl.callers.Wait()
				share := float64(rush.Load()) / long / float64(tt.capacity)
				t.Logf("%.2f of the capacity at twice that load", share)
				if share < 0.8 || lost() > 0 || int(after.Load()) < (fl.names-first)*9/10 {
					t.Errorf("%d leases lost; 2 s after a spike, %d of %d requests served", lost(), after.Load(), fl.names-first)
				}
			})
		})
	}
}

const rushSeconds = 10

// rush limits the only master to capacity locks per second while the clients are active, and then offers twice that. It
// returns the number of locks served in rushSeconds, as offer does.
func (fl *fleet) rush(capacity int, do requestFunc) *atomic.Int64 {
	fl.offer(capacity/2, 3*time.Second, do)
	fl.masters[0].Capacity(2 * capacity)
	fl.offer(2*capacity, 2*time.Second, do)
	return fl.offer(2*capacity, rushSeconds*time.Second, do)
}

// One acquire and one release from each of these clients take the master as long as the node timeout.
func TestOverload_SpacesAcquiresOfManyClients(t *testing.T) {
	const clients, capacity = 60, 120
	do := withDeadline(time.Second, overloadLocks["mutex"])
	runFleet(t, 1, clients, func(t *testing.T, fl *fleet) {
		rush := fl.rush(capacity, do)
		fl.callers.Wait()
		if share := float64(rush.Load()) / rushSeconds / capacity; share < 0.7 {
			t.Errorf("%.2f of the capacity at twice that load", share)
		}
	})
}

// Three locks per second for each client are the least that the limit "Overload" requires of a master.
func TestOverload_RecoversWithManyClients(t *testing.T) {
	clients := locktest.Size(200, 50)
	capacity, do := 3*clients, withDeadline(time.Second, overloadLocks["mutex"])
	runFleet(t, 1, clients, func(t *testing.T, fl *fleet) {
		lost := fl.hold(10)
		rush := fl.rush(capacity, do)
		fl.offer(capacity*7/10, 4*time.Second, do)
		fl.offer(8*capacity, time.Second, do)
		fl.offer(capacity*7/10, 4*time.Second, do)
		first := fl.names
		after := fl.offer(capacity*7/10, time.Second, do)
		fl.callers.Wait()
		share := float64(rush.Load()) / rushSeconds / float64(capacity)
		if share < 0.8 || lost() > 0 || int(after.Load()) < (fl.names-first)*9/10 {
			t.Errorf("%.2f of the capacity; %d leases lost; after a spike, %d of %d requests served",
				share, lost(), after.Load(), fl.names-first)
		}
	})
}

// The base round trip must not follow the queue on the master, which would then grow until it reaches the timeout.
func TestOverload_KeepsQueueShort(t *testing.T) {
	runFleet(t, 1, 3, func(t *testing.T, fl *fleet) {
		lease := locktest.Acquire(t, fl.clients[0].Mutex("job", redlock.WithTTL(time.Minute)))
		fl.masters[0].Capacity(300)
		fl.callers.Go(func() {
			time.Sleep(15 * time.Second)
			for range 10 {
				if took := locktest.Elapsed(func() { _ = lease.Verify(t.Context()) }); took > defaultTimeout*7/10 {
					t.Errorf("a round trip takes %v", took)
				}
			}
		})
		fl.offer(300, 20*time.Second, withDeadline(2*time.Second, overloadLocks["mutex"]))
	})
}

// A caller without a deadline is served in the end, even among callers that are canceled.
func TestOverload_StarvesNobody(t *testing.T) {
	runFleet(t, 1, 2, func(t *testing.T, fl *fleet) {
		lost := fl.hold(10)
		fl.masters[0].Capacity(200)
		for i := range 20 { // a single one could be admitted by chance
			patient := fl.clients[0].Mutex(fmt.Sprint("patient", i))
			fl.callers.Go(func() {
				time.Sleep(3*time.Second + time.Duration(i)*50*time.Millisecond)
				if took := locktest.Elapsed(func() { locktest.WantTry(t, patient, nil) }); took > 3*time.Second {
					t.Errorf("caller %d has waited for %v", i, took)
				}
			})
		}
		fl.offer(200, 8*time.Second, canceledAfter(time.Second, overloadLocks["mutex"]))
		fl.callers.Wait()

		first := fl.names
		served := fl.offer(500, 2*time.Second, withDeadline(time.Hour, overloadLocks["mutex"]))
		if took := locktest.Elapsed(fl.callers.Wait); int(served.Load()) < fl.names-first || took > 10*time.Second || lost() > 0 {
			t.Errorf("%d of %d served, the last after %v; %d leases lost", served.Load(), fl.names-first, took, lost())
		}
	})
}

// The callers of a FIFO lock are admitted in order, even if some of them seem about to be canceled.
func TestOverload_KeepsFIFOOrder(t *testing.T) {
	runFleet(t, 1, 1, func(t *testing.T, fl *fleet) {
		fl.masters[0].Capacity(200)
		var mu sync.Mutex
		var order []int
		fl.callers.Go(func() {
			time.Sleep(2 * time.Second)
			for i := range 30 {
				fl.callers.Go(func() {
					_ = redlock.Do(t.Context(), fl.clients[0].Mutex("fifo", redlock.WithFair(true)), func(context.Context) error {
						mu.Lock()
						defer mu.Unlock()
						order = append(order, i)
						return nil
					})
				})
				time.Sleep(100 * time.Millisecond)
			}
		})
		fl.offer(200, 6*time.Second, canceledAfter(time.Second, overloadLocks["mutex"]))
		fl.callers.Wait()
		if len(order) != 30 || !slices.IsSorted(order) {
			t.Error(order)
		}
	})
}

func TestOverload_SendsNothingForWaitingCallers(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		locktest.WantTry(t, c.Mutex("first"), nil)
		time.Sleep(time.Minute) // the window shrinks to its resting size
		c.Throttle(10 * time.Millisecond)
		const callers = 2000
		var overloaded atomic.Int64
		var calls sync.WaitGroup
		before := runtime.NumGoroutine()
		for i := range callers {
			calls.Go(func() {
				_, err := c.Mutex(fmt.Sprint(i), redlock.WithWait(50*time.Millisecond)).Acquire(t.Context())
				if err != nil && strings.Contains(err.Error(), "overloaded") && !strings.Contains(err.Error(), "check the") {
					locktest.WantErr(t, err, redlock.ErrWaitExpired)
					locktest.WantErr(t, err, redlock.ErrNoQuorum)
					overloaded.Add(1)
				}
			})
		}
		calls.Wait()
		synctest.Wait()
		if left := runtime.NumGoroutine() - before; left > callers/10 {
			t.Errorf("%d goroutines are left", left)
		}
		time.Sleep(time.Minute)
		admitted := callers - int(overloaded.Load())
		if sent := c.Links[0].Calls(); admitted > callers/10 || sent > 2+3*admitted {
			t.Errorf("%d calls for %d admitted callers", sent, admitted)
		}
	})
}

func TestOverload_AdaptsToHigherLatency(t *testing.T) {
	for _, roundTrip := range locktest.Cases(150*time.Millisecond, 300*time.Millisecond) {
		runFleet(t, 1, 1, func(t *testing.T, fl *fleet) {
			do := withDeadline(2*time.Second, overloadLocks["mutex"])
			fl.offer(100, 2*time.Second, do)
			fl.masters[0].Delay(roundTrip)
			fl.offer(100, 40*roundTrip, do)
			first := fl.names
			served := fl.offer(100, 2*time.Second, withDeadline(roundTrip*3/2, overloadLocks["mutex"]))
			fl.callers.Wait()
			if int(served.Load()) < (fl.names-first)*95/100 {
				t.Errorf("round trip %v: %d of %d served without a wait", roundTrip, served.Load(), fl.names-first)
			}
		})
	}
}

// However many callers wait, they learn of an outage as soon as a single one would.
func TestOverload_SharesOutage(t *testing.T) {
	for name, lock := range map[string]lockFunc{"distinct": overloadLocks["mutex"], "one": overloadLocks["one semaphore"]} {
		runFleet(t, 3, 1, func(t *testing.T, fl *fleet) {
			fl.masters[0].Freeze()
			fl.masters[1].Freeze()
			defer fl.each((*memnode.Master).Thaw)
			for i := range 500 {
				fl.callers.Go(func() {
					_, err := lock(fl.clients[0], fmt.Sprint(i)).TryAcquire(t.Context())
					locktest.WantErr(t, err, redlock.ErrNoQuorum)
					if !strings.Contains(err.Error(), "no answer within") {
						t.Error(err)
					}
				})
			}
			if took := locktest.Elapsed(fl.callers.Wait); took > defaultTimeout {
				t.Errorf("%s: the last caller has waited for %v", name, took)
			}
		})
	}
}

// A timeout would cost the master a rollback, a dequeue and another acquire.
func TestOverload_WaitsLongerForSlowMaster(t *testing.T) {
	for _, tt := range []struct {
		before, now time.Duration // round trips
		want        error
	}{
		{defaultTimeout / 2, 3 * defaultTimeout, nil},
		{defaultTimeout / 2, 5 * defaultTimeout, redlock.ErrNoQuorum},
		{time.Millisecond, 3 * defaultTimeout, redlock.ErrNoQuorum},
	} {
		locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
			c := cl.Client(redlock.WithNodeTimeout(defaultTimeout))
			locktest.WantTry(t, c.Mutex("a"), nil)
			c.Inject(locktest.Latency(tt.before))
			locktest.WantTry(t, c.Mutex("b"), nil)
			c.Inject(locktest.Latency(tt.now))
			lease, err := c.Mutex("c").TryAcquire(t.Context())
			locktest.WantErr(t, err, tt.want)
			if err == nil {
				locktest.WantErr(t, lease.Release(t.Context()), nil)
			}
			c.Inject(nil)
			time.Sleep(tt.now) // for the calls in flight
		})
	}
}

// A subscription costs a login, so only a lasting outage is worth one.
func TestOverload_SubscribesAfterSecondFailure(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		c.Inject(locktest.Disconnect)
		for want, attempts := range []int{2, 3} { // the last failure ends the wait
			_, err := c.Mutex("a", redlock.WithRetry(redlock.RetryPolicy{Attempts: attempts})).Acquire(t.Context())
			locktest.WantErr(t, err, redlock.ErrNoQuorum)
			if got := c.Links[0].Subscriptions.Load(); got != int64(want) {
				t.Errorf("%d subscriptions after %d attempts", got, attempts)
			}
		}
	})
}

func TestRenewal_LosesOnlySurplus(t *testing.T) {
	for _, clients := range locktest.Cases(1, 3) {
		capacity := 60 * clients              // extensions per second
		onSchedule := 3.3 * float64(capacity) // leases that are extended every third of the TTL
		for _, load := range []float64{1.07, 2, 5} {
			runFleet(t, 1, clients, func(t *testing.T, fl *fleet) {
				leases := int(load * onSchedule)
				lost := fl.hold(leases)
				fl.masters[0].Capacity(capacity)
				time.Sleep(time.Minute)
				t.Logf("%d clients: %d of %d leases lost", clients, lost(), leases)
				if float64(leases-lost()) < onSchedule {
					t.Errorf("the master could extend %.0f", onSchedule)
				}
				fl.masters[0].Capacity(0)
			})
		}
	}
}

// A release by another library wakes nobody, so only its locks need frequent polls.
func TestStandby_PollsRarely(t *testing.T) {
	for holder, want := range map[string][2]int{quorum.NewHolder(""): {10, 15}, "redsync": {40, 60}} {
		locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
			locktest.SetLock(t, cl.Nodes[0], "a", holder, time.Hour)
			c := cl.Client(locktest.Seeded(1))
			go func() { _ = redlock.Lead(t.Context(), c.Mutex("a"), locktest.Noop) }()
			time.Sleep(5 * time.Second)
			before := c.Links[0].Calls()
			time.Sleep(10 * time.Second)
			if calls := c.Links[0].Calls() - before; calls < want[0] || calls > want[1] {
				t.Errorf("holder %s: %d calls in 10 s", holder, calls)
			}
		})
	}
}

func TestQuarantine_CostsFewChecks(t *testing.T) {
	locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		locktest.WantTry(t, c.Mutex("a"), nil)
		cl.Nodes[2].Wipe()
		locktest.WantTry(t, c.Mutex("a"), nil)
		time.Sleep(time.Minute)
		if checks := len(c.Sent(node.Check)); checks == 0 || checks > 4 {
			t.Errorf("%d checks of a healthy master", checks)
		}
	})
}

func TestRenewal_ShedLeaseReleasesLongerLock(t *testing.T) {
	runFleet(t, 1, 1, func(t *testing.T, fl *fleet) {
		c := fl.clients[0]
		var leases []*redlock.Lease
		for i := range 300 {
			lease := locktest.Acquire(t, c.Mutex(fmt.Sprint(i), redlock.WithAutoExtend(true)))
			locktest.WantErr(t, lease.Extend(t.Context(), time.Hour), nil)
			locktest.WantErr(t, lease.Extend(t.Context(), 9*time.Second), nil) // the master keeps the lock for the hour
			leases = append(leases, lease)
		}
		fl.masters[0].Capacity(20)
		time.Sleep(12 * time.Second)
		fl.masters[0].Capacity(0)
		time.Sleep(time.Minute)
		lost := slices.DeleteFunc(leases, func(l *redlock.Lease) bool { return l.Validity() > 0 })
		for _, lease := range lost {
			locktest.WantTry(t, c.Mutex(lease.Name()), nil)
		}
		if len(lost) == 0 {
			t.Error("no lease was shed")
		}
	})
}

func TestOverload_BacklogAdaptsToHigherLatency(t *testing.T) {
	runFleet(t, 1, 1, func(t *testing.T, fl *fleet) {
		fl.masters[0].Delay(time.Millisecond)
		time.AfterFunc(time.Millisecond*3/2, func() { fl.masters[0].Delay(200 * time.Millisecond) })
		for i := range 2000 {
			fl.callers.Go(func() { locktest.WantTry(t, fl.clients[0].Mutex(fmt.Sprint(i)), nil) })
		}
		if took := locktest.Elapsed(fl.callers.Wait); took > 10*time.Second {
			t.Errorf("the backlog took %v", took)
		}
	})
}

func TestOverload_ShortTTLFailsNoOtherLock(t *testing.T) {
	runFleet(t, 1, 1, func(t *testing.T, fl *fleet) {
		c := fl.clients[0]
		fl.masters[0].Delay(150 * time.Millisecond)
		fl.callers.Go(func() {
			locktest.WantTry(t, c.Mutex("short", redlock.WithTTL(300*time.Millisecond)), redlock.ErrNoQuorum)
		})
		synctest.Wait()
		for i := range 600 {
			fl.callers.Go(func() { locktest.WantTry(t, c.Mutex(fmt.Sprint(i)), nil) })
		}
	})
}

// twoShards is a cluster whose second shard has the names that begin with "hung".
type twoShards struct {
	*memnode.Node
	second *memnode.Node
}

func (c twoShards) ShardOf(key string) any { return strings.HasPrefix(key, "lock:hung") }

func (c twoShards) Put(call *node.Call) {
	if keys := call.Op.Keys; len(keys) > 0 && c.ShardOf(keys[0].Lock) == true {
		c.second.Put(call)
	} else {
		c.Node.Put(call)
	}
}

func TestOverload_HungShardDelaysNoOther(t *testing.T) {
	runFleet(t, 2, 0, func(t *testing.T, fl *fleet) {
		cluster := twoShards{fl.masters[0].Connect(defaultTimeout), fl.masters[1].Connect(defaultTimeout)}
		c, err := bridge.Redlock.New([]node.Node{cluster}, drift.Plain{}, redlock.WithLogger(slog.New(slog.DiscardHandler)))
		locktest.WantErr(t, err, nil)
		defer c.Close()
		fl.masters[1].Freeze()
		for i := range 600 {
			fl.callers.Go(func() { locktest.WantTry(t, c.Mutex(fmt.Sprint("hung", i)), redlock.ErrNoQuorum) })
		}
		synctest.Wait()
		locktest.WantElapsed(t, 0, func() { locktest.WantTry(t, c.Mutex("healthy"), nil) })
		fl.callers.Wait()
	})
}
