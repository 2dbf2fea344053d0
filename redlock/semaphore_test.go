package redlock_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
	"github.com/redquorum/locks/redlock"
)

// adversity makes one master at a time fail, never by forgetting, each trouble followed by a pause.
func adversity(ctx context.Context, w *world, clients []*peer, rnd *rand.Rand, rest time.Duration) {
	for ctx.Err() == nil {
		i := rnd.IntN(len(w.nodes))
		n := w.nodes[i]
		var mend func()
		switch rnd.IntN(5) {
		case 0:
			n.Stop()
			mend = n.Start
		case 1:
			n.Freeze()
			mend = n.Thaw
		case 2:
			n.Delay(time.Duration(rnd.IntN(int(3 * limit))))
			mend = func() { n.Delay(0) }
		default:
			for _, c := range clients {
				late := time.Duration(rnd.IntN(3000)) * ms
				c.lines[i].meddle([]meddler{nil, cut, deafen, func(*node.Op) fault { return fault{late: late} }}[rnd.IntN(4)])
			}
			mend = func() {
				for _, c := range clients {
					c.lines[i].meddle(nil)
				}
			}
		}
		pause(ctx, time.Duration(rnd.IntN(3000))*ms)
		mend()
		pause(ctx, rest)
	}
}

// wander is one acquire with a random limit, a random hold, and sometimes no release.
func (a *watch) wander(ctx context.Context, lk redlock.Locker, id, permits int, rnd *rand.Rand) {
	attempt, cancel := context.WithTimeout(ctx, time.Duration(rnd.IntN(5000))*ms)
	defer cancel()
	floor := a.floor()
	get := lk.Acquire
	if rnd.IntN(4) == 0 {
		get = lk.TryAcquire
	}
	l, err := get(attempt)
	if err != nil {
		pause(ctx, time.Duration(rnd.IntN(50))*ms)
		return
	}
	a.granted(claim{l: l, id: id, permits: permits}, floor)
	pause(l.Context(), time.Duration(rnd.IntN(500))*ms)
	switch rnd.IntN(12) {
	case 0:
		_ = l.Verify(ctx)
	case 1:
		_ = l.Extend(ctx, time.Duration(500+rnd.IntN(1500))*ms)
	case 2:
		l.StopAutoExtend() // and forget it
		return
	}
	pause(l.Context(), time.Duration(rnd.IntN(100))*ms)
	a.ended(l)
	_ = l.Release(ctx)
}

func TestHundredsOfWaitersForPermitsAreServedInOrder(t *testing.T) {
	t.Parallel()
	for _, n := range []int{3, 5} {
		for _, permits := range []int{1, 5, 64} {
			t.Run(fmt.Sprint(n, " nodes ", permits, " permits"), func(t *testing.T) {
				t.Parallel()
				bubble(t, n, func(t *testing.T, w *world) {
					a := newWatch(t, 0)
					var clients []*peer
					for i := range 12 {
						clients = append(clients, w.clientWith(skewed(time.Duration(i-6)*time.Hour)))
					}
					hold, waiters := time.Duration(permits)*10*ms, 150+permits
					start := time.Now()
					var wg sync.WaitGroup
					for i := range waiters {
						wg.Go(func() { a.use(t.Context(), clients[i%12].Semaphore("a", permits), i, permits, hold) })
						time.Sleep(ms)
					}
					wg.Wait()
					a.wantOrder(waiters)
					if d := time.Since(start); d > time.Duration(waiters)*15*ms {
						t.Errorf("took %v", d)
					}
					if g := a.gap(hold); g > 300*ms {
						t.Errorf("a permit was free for %v with waiters", g)
					}
					w.wantIdle(11 * time.Second)
				})
			})
		}
	}
}

// Order among those who stay, one master down, another slow, and some who give up.
func TestPermitsAreGivenInOrderWithOneNodeDownAndCancellations(t *testing.T) {
	for name, trouble := range map[string]func(w *world){
		"stopped": func(w *world) { w.nodes[1].Stop() },
		"frozen":  func(w *world) { w.nodes[0].Freeze() },
		"slow":    func(w *world) { w.nodes[2].Delay(limit * 9 / 10) },
	} {
		t.Run(name, func(t *testing.T) {
			seed := rand.Uint64()
			bubble(t, 3, func(t *testing.T, w *world) {
				rnd := rand.New(rand.NewPCG(seed, 1))
				trouble(w)
				a := newWatch(t, seed)
				var clients []*peer
				for range 5 {
					clients = append(clients, w.client())
				}
				patient, wg := 0, sync.WaitGroup{}
				for i := range 60 {
					d := time.Duration(rnd.IntN(15000)) * ms
					if i%2 == 0 {
						d, patient = time.Hour, patient+1
					}
					wg.Go(func() {
						ctx, cancel := context.WithTimeout(t.Context(), d)
						defer cancel()
						a.use(ctx, clients[i%5].Semaphore("a", 2), i, 2, 600*ms)
					})
					time.Sleep(250 * ms)
				}
				wg.Wait()
				got := 0
				for _, c := range a.order {
					got += (c.id + 1) % 2
				}
				if got != patient {
					t.Errorf("seed %d: %d of %d patient waiters", seed, got, patient)
				}
				a.wantOrder(len(a.order))
				if t.Failed() {
					t.Log("seed", seed)
				}
			})
		})
	}
}

// A master that is wiped or restarted while a queue stands loses nothing of the order.
func TestPermitsAreGivenInOrderAlthoughANodeForgets(t *testing.T) {
	for name, trouble := range map[string]func(w *world, i int){
		"wiped":     func(w *world, i int) { w.nodes[i%3].Wipe() },
		"restarted": func(w *world, i int) { w.nodes[i%3].Stop(); time.Sleep(20 * ms); w.nodes[i%3].Start() },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, w *world) {
				w.guard = unguarded
				l := acquire(t, w.client().Semaphore("a", 1, redlock.WithTTL(time.Hour)))
				a := newWatch(t, 0)
				var wg sync.WaitGroup
				for i := range 30 {
					c := w.client()
					wg.Go(func() { a.use(t.Context(), c.Semaphore("a", 1), i, 1, 5*ms) })
					time.Sleep(10 * ms)
				}
				for i := range 3 { // every node once, each time for longer than a heartbeat and an extension
					trouble(w, i)
					time.Sleep(1500 * ms)
					if err := l.Extend(t.Context(), time.Hour); err != nil {
						t.Fatal(err)
					}
				}
				start := time.Now()
				release(t, l)
				wg.Wait()
				a.wantOrder(30)
				if d := time.Since(start); d > time.Second {
					t.Errorf("30 hand-offs took %v", d)
				}
				w.wantIdle(11 * time.Second)
			})
		})
	}
}

func TestEveryPermitIsUsableAndNotOneMore(t *testing.T) {
	for _, test := range []struct{ n, down, permits int }{{3, 0, 64}, {3, 1, 64}, {5, 2, 64}, {5, 0, 1}, {3, 1, 2}} {
		t.Run(fmt.Sprint(test), func(t *testing.T) {
			seed := rand.Uint64()
			bubble(t, test.n, func(t *testing.T, w *world) {
				rnd := rand.New(rand.NewPCG(seed, 1))
				for _, n := range w.nodes {
					n.Delay(time.Duration(1+rnd.IntN(10)) * ms)
				}
				for i := range test.down {
					w.nodes[i].Stop()
				}
				a := newWatch(t, seed)
				var leases []*redlock.Lease
				var mu sync.Mutex
				var wg sync.WaitGroup
				start := time.Now()
				for i := range test.permits {
					c := w.client()
					wg.Go(func() {
						floor := a.floor()
						l := acquire(t, c.Semaphore("a", test.permits))
						a.granted(claim{l: l, id: i, permits: test.permits}, floor)
						mu.Lock()
						defer mu.Unlock()
						leases = append(leases, l)
					})
				}
				wg.Wait()
				if d := time.Since(start); d > 2*time.Second {
					t.Errorf("seed %d: %d newcomers for as many permits took %v", seed, test.permits, d)
				}
				s := w.client().Semaphore("a", test.permits)
				_, err := s.TryAcquire(t.Context())
				wantErr(t, err, redlock.ErrNotAcquired, redlock.ErrNoQuorum)
				release(t, leases[0])
				_ = leases[0].Release(t.Context()) // twice adds nothing
				time.Sleep(200 * ms)
				l, err := s.TryAcquire(t.Context())
				wantErr(t, err, nil)
				_, err = s.TryAcquire(t.Context())
				wantErr(t, err, redlock.ErrNotAcquired)
				release(t, l)
				for _, l := range leases[1:] {
					release(t, l)
				}
				w.wantIdle(11 * time.Second)
			})
		})
	}
}

func TestAPermitCostsAsManyCallsHoweverManyThereAre(t *testing.T) {
	cost := map[int]int{}
	for _, permits := range []int{1, 10, 10000, redlock.MaxPermits} {
		bubble(t, 3, func(t *testing.T, w *world) {
			c := w.client()
			for range 20 {
				release(t, acquire(t, c.Semaphore("a", permits)))
			}
			cost[permits] = c.lines[0].calls()
		})
	}
	if cost[1] != cost[10] || cost[1] != cost[10000] || cost[1] != cost[redlock.MaxPermits] {
		t.Errorf("calls for 20 acquires, by permits: %v", cost)
	}
}

// Who tries, or comes new, does not pass those who wait.
func TestATryForAPermitDoesNotPassWaiters(t *testing.T) {
	t.Parallel()
	bubble(t, 3, func(t *testing.T, w *world) {
		a := newWatch(t, 0)
		var wg, waiters sync.WaitGroup
		ctx, cancel := context.WithCancel(t.Context())
		var holders []*redlock.Lease
		for range 3 {
			holders = append(holders, acquire(t, w.client().Semaphore("a", 3, redlock.WithTTL(time.Hour))))
		}
		waiting := 60
		var mu sync.Mutex
		for i := range 60 {
			c := w.client()
			waiters.Go(func() {
				l := acquire(t, c.Semaphore("a", 3))
				mu.Lock()
				waiting--
				mu.Unlock()
				a.granted(claim{l: l, id: i, permits: 3}, 0)
				time.Sleep(10*ms + 300*time.Microsecond)
				a.ended(l)
				release(t, l)
			})
			time.Sleep(ms)
		}
		for range 4 {
			c := w.client()
			wg.Go(func() {
				for ctx.Err() == nil {
					mu.Lock()
					before := waiting
					mu.Unlock()
					if l, err := c.Semaphore("a", 3).TryAcquire(ctx); err == nil {
						if before > 0 {
							t.Errorf("a try passed %d waiters", before)
						}
						release(t, l)
					}
					time.Sleep(700 * time.Microsecond)
				}
			})
		}
		time.Sleep(50 * ms)
		for _, l := range holders {
			release(t, l)
		}
		waiters.Wait()
		cancel()
		wg.Wait()
		a.wantOrder(60)
	})
}

func TestCallersWithDifferentPermitsNeverSleepOn(t *testing.T) {
	for _, ks := range [][]int{{1, 1, 2}, {1, 2, 1, 2}, {1, 2}, {2, 9, 9, 2, 9}} {
		t.Run(fmt.Sprint(ks), func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, w *world) {
				for range 10 {
					a := newWatch(t, 0)
					held := w.client().Semaphore("a", 2, redlock.WithTTL(time.Hour))
					x, y := acquire(t, held), acquire(t, held)
					var wg sync.WaitGroup
					for i, permits := range ks {
						c := w.client()
						wg.Go(func() { a.use(t.Context(), c.Semaphore("a", permits), i, permits, 20*ms) })
						time.Sleep(10 * ms)
					}
					release(t, x)
					release(t, y)
					wg.Wait()
					if a.idle > 300*ms {
						t.Errorf("nobody held any permit for %v although somebody waited", a.idle)
					}
				}
			})
		})
	}
}

func TestEachCallerGoesByItsOwnNumberOfPermits(t *testing.T) {
	t.Parallel()
	seed := rand.Uint64()
	bubble(t, 3, func(t *testing.T, w *world) {
		a := newWatch(t, seed)
		var wg sync.WaitGroup
		for i := range 60 {
			permits, c, rnd := []int{2, 5, 9}[i%3], w.client(), rand.New(rand.NewPCG(seed, uint64(i)))
			wg.Go(func() {
				for range 10 {
					a.use(t.Context(), c.Semaphore("a", permits), i, permits, time.Duration(rnd.IntN(30))*ms)
				}
			})
		}
		start := time.Now()
		wg.Wait()
		if d := time.Since(start); d > 12*time.Second {
			t.Errorf("seed %d: took %v, nobody held any permit for up to %v", seed, d, a.idle)
		}
		w.wantIdle(11 * time.Second)
	})
}

// An attempt that finds the nodes' free slots scattered asks for one after the other. A request for an earlier one may arrive when
// the lease has been extended in its slot, and must not move it: that slot would be free for one holder too many.
func TestAnExtendedPermitIsNotMovedByALateAcquire(t *testing.T) {
	const lease = time.Second
	bubble(t, 3, func(t *testing.T, w *world) {
		keys := []node.Keys{keysOf(t, "s").For(node.Semaphore)}
		for i, slot := range []int{0, 1} { // what others have left for a moment
			nodetest.Ask(w.nodes[i], &node.Op{Kind: node.Acquire, Primitive: node.Semaphore, Keys: keys, Permits: 2, Slot: slot, Exact: true, Holder: "other", TTL: 50 * ms, CounterTTL: time.Hour})
		}
		c := w.client(redlock.WithTTL(lease))
		asked := 0
		c.lines[2].meddle(only(node.Acquire, func(*node.Op) fault {
			asked++
			if asked <= 2 {
				return fault{late: 1500 * ms}
			}
			return fault{}
		}))
		first := acquire(t, c.Semaphore("s", 2))
		c.lines[0].meddle(cut)
		for range 2 {
			time.Sleep(lease / 2)
			if err := first.Extend(t.Context(), lease); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(450 * ms) // what was late has come
		others := 0
		for range 2 {
			if _, err := w.client(redlock.WithTTL(lease)).Semaphore("s", 2).TryAcquire(t.Context()); err == nil {
				others++
			}
		}
		if first.Validity() == 0 || others != 1 {
			t.Errorf("the first of 2 permits is held for %v, and %d others are taken", first.Validity(), others)
		}
	})
}
