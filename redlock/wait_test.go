package redlock_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/randtest"
	"github.com/redquorum/locks/redlock"
)

// No wakeup is lost, every waiter is served, and no keys leak.
func TestWaiters_ServedWithoutGaps(t *testing.T) {
	t.Parallel()
	locktest.RunEachKind(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		waiters, chk := locktest.Size(100, 30), locktest.NewChecker(t, 0)
		var clients []*locktest.Client
		for range 10 {
			clients = append(clients, cl.Client())
		}
		start := time.Now()
		var wg sync.WaitGroup
		for i := range waiters {
			wg.Go(func() { chk.Use(t.Context(), newLock(clients[i%10].Client), i, 0, 10*ms) })
		}
		wg.Wait()
		if len(chk.Grants) != waiters {
			t.Errorf("%d grants", len(chk.Grants))
		}
		if d := time.Since(start); d > time.Duration(waiters)*15*ms {
			t.Errorf("took %v", d)
		}
		if g := chk.MaxGap(10 * ms); g > 300*ms {
			t.Errorf("free for %v with waiters", g)
		}
		cl.WantNoLeaks(11 * time.Second)
	})
}

// The holder's keys expire without a release, so waiters depend on the TTL and on polling.
func TestWaiters_SurviveHolderCrash(t *testing.T) {
	t.Parallel()
	locktest.RunMainKinds(t, 5, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		locktest.Acquire(t, newLock(cl.Client().Client, redlock.WithTTL(2*time.Second))) // never released
		start := time.Now()
		chk := locktest.NewChecker(t, 0)
		var wg sync.WaitGroup
		for i := range 20 {
			c := cl.Client()
			wg.Go(func() { chk.Use(t.Context(), newLock(c.Client), i, 0, ms) })
		}
		wg.Wait()
		if d := time.Since(start); d < 1980*ms || d > 2500*ms {
			t.Errorf("20 waiters were done %v after the holder's TTL of 2 s began", d)
		}
	})
}

func TestWaiters_SurviveTotalDataLoss(t *testing.T) {
	t.Parallel()
	locktest.RunMainKinds(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		cl.Options = locktest.Unguarded
		locktest.Acquire(t, newLock(cl.Client().Client, redlock.WithTTL(time.Hour)))
		chk := locktest.NewChecker(t, 0)
		var wg sync.WaitGroup
		for i := range 20 {
			c := cl.Client()
			wg.Go(func() { chk.Use(t.Context(), newLock(c.Client), i, 0, ms) })
		}
		time.Sleep(5 * time.Second)
		start := time.Now()
		for _, n := range cl.Nodes {
			n.Wipe()
		}
		wg.Wait()
		if d := time.Since(start); d > 2*time.Second {
			t.Errorf("20 waiters were done %v after the locks and queues vanished", d)
		}
		cl.WantNoLeaks(11 * time.Second)
	})
}

// Waiters cancel at random times, often just as they are woken. The others must not lose a wakeup.
func TestWaiters_RandomCancellationLeaksNothing(t *testing.T) {
	t.Parallel()
	seed := randtest.Seed(t)
	locktest.RunMainKinds(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		chk := locktest.NewChecker(t, seed)
		for _, n := range cl.Nodes {
			n.Delay(time.Duration(1+rnd.IntN(5)) * ms)
		}
		var clients []*locktest.Client
		for range 8 {
			clients = append(clients, cl.Client())
		}
		stay, wg := 0, sync.WaitGroup{}
		for i := range locktest.Size(100, 30) {
			d := time.Duration(rnd.IntN(3000*1000)) * time.Microsecond
			if i%5 == 0 {
				d, stay = time.Hour, stay+1
			}
			at := time.Duration(rnd.IntN(1000)) * ms
			wg.Go(func() {
				time.Sleep(at)
				ctx, cancel := context.WithTimeout(t.Context(), d)
				defer cancel()
				chk.Use(ctx, newLock(clients[i%8].Client), i, 0, 10*ms)
			})
		}
		wg.Wait()
		stayed := 0
		for _, c := range chk.Grants {
			if c.ID%5 == 0 {
				stayed++
			}
		}
		if stayed != stay {
			t.Errorf("seed %d: served %d of %d remaining waiters", seed, stayed, stay)
		}
		if g := chk.MaxGap(10 * ms); g > 400*ms {
			t.Errorf("seed %d: free for %v with waiters", seed, g)
		}
		cl.WantNoLeaks(11 * time.Second)
	})
}

// All waiters but the last are canceled at the instant of the release.
func TestWaiters_CancelDuringReleaseWakesNext(t *testing.T) {
	t.Parallel()
	locktest.RunEachKind(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		for off := -5 * ms; off <= 5*ms; off += locktest.Size(ms, 5*ms) {
			for _, n := range cl.Nodes {
				n.Delay(2 * ms)
			}
			l := locktest.Acquire(t, newLock(cl.Client().Client, redlock.WithTTL(time.Hour)))
			ctx, cancel := context.WithCancel(t.Context())
			chk := locktest.NewChecker(t, 0)
			var wg sync.WaitGroup
			for i := range 5 {
				c := cl.Client()
				wg.Go(func() { chk.Use(ctx, newLock(c.Client), i, 0, 0) })
				time.Sleep(10 * ms)
			}
			last := cl.Client()
			var got time.Time
			wg.Go(func() { chk.Use(t.Context(), newLock(last.Client), 5, 0, 0); got = time.Now() })
			time.Sleep(500 * ms)
			time.AfterFunc(10*ms+off, cancel)
			time.Sleep(10 * ms)
			released := time.Now()
			locktest.Release(t, l)
			wg.Wait()
			if d := got.Sub(released); d > 350*ms {
				t.Errorf("cancel %v from the release: the last one was done after %v", off, d)
			}
			cl.WantNoLeaks(4 * time.Second)
		}
	})
}

func TestWaiters_CloseDequeuesAndWakesNext(t *testing.T) {
	t.Parallel()
	locktest.RunEachKind(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		l := locktest.Acquire(t, newLock(cl.Client().Client, redlock.WithTTL(time.Hour)))
		crashed, living := cl.Client(), cl.Client()
		var wg sync.WaitGroup
		for range 10 {
			wg.Go(func() {
				l, err := newLock(crashed.Client).Acquire(t.Context())
				if err == nil { // acquired just before Close
					<-l.Context().Done()
					err = context.Cause(l.Context())
				}
				locktest.WantErr(t, err, redlock.ErrClosed)
			})
		}
		time.Sleep(50 * ms)
		var got time.Time
		wg.Go(func() { locktest.Release(t, locktest.Acquire(t, newLock(living.Client))); got = time.Now() })
		time.Sleep(50 * ms)
		released := time.Now()
		locktest.Release(t, l)
		_ = crashed.Close()
		wg.Wait()
		if d := got.Sub(released); d > 300*ms {
			t.Errorf("acquired after %v", d)
		}
		cl.WantNoLeaks(4 * time.Second)
	})
}

func TestWaiters_ShareHeartbeatsAndKeepOrder(t *testing.T) {
	locktest.SkipIfShort(t)
	for name, lock := range map[string]func(c *locktest.Client) redlock.Locker{
		"fair group": func(c *locktest.Client) redlock.Locker { return c.Group([]string{"a", "b"}, redlock.WithFair(true)) },
		"semaphore":  func(c *locktest.Client) redlock.Locker { return c.Semaphore("a", 1) },
		"writer":     func(c *locktest.Client) redlock.Locker { return c.RWMutex("a").Writer() },
	} {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				const waiters = 100
				crowded, late := cl.Client(), cl.Client()
				held := locktest.Acquire(t, lock(late))
				served := make(chan int, waiters+1)
				for i, c := range append(slices.Repeat([]*locktest.Client{crowded}, waiters), late) {
					go func() {
						_ = redlock.Do(t.Context(), lock(c), func(context.Context) error { served <- i; return nil })
					}()
					time.Sleep(ms)
				}
				before := crowded.Links[0].Calls()
				time.Sleep(2 * node.TicketTTL)
				if sent := crowded.Links[0].Calls() - before; sent > 2*waiters {
					t.Errorf("%d scripts for %d waiters in %v", sent, waiters, 2*node.TicketTTL)
				}
				locktest.Release(t, held)
				for want := range waiters + 1 {
					if got := <-served; got != want {
						t.Fatalf("waiter %d was served before waiter %d", got, want)
					}
				}
			})
		})
	}
}

// An expiry publishes no wakeup, so each waiter must wake the next.
func TestWaiters_ParkedOnesNoticeExpiry(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		rw := cl.Client().RWMutex("a", redlock.WithTTL(time.Second), redlock.WithWait(1300*ms))
		crashed := cl.Client()
		locktest.Acquire(t, crashed.RWMutex("a", redlock.WithTTL(time.Second)).Writer())
		crashed.Inject(locktest.Disconnect)
		var readers sync.WaitGroup
		for range 100 {
			readers.Go(func() {
				if _, err := rw.Reader().Acquire(t.Context()); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait() // simultaneous readers may be told too high a position, and would retry that much later
		}
		readers.Wait()
	})
}

func TestWaiters_ParkedOnesDequeueWithoutQuorum(t *testing.T) {
	locktest.SkipIfShort(t)
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c, observer := cl.Client(), cl.Client().Semaphore("a", 1)
		locktest.Acquire(t, observer)
		for range 400 {
			go func() { _, _ = c.Semaphore("a", 1).Acquire(t.Context()) }()
		}
		time.Sleep(locktest.NodeTimeout)
		cl.Nodes[1].Freeze()
		cl.Nodes[2].Freeze()
		time.Sleep(node.TicketTTL)
		left := map[string]bool{}
		for _, s := range c.Sent(node.Dequeue) {
			left[s.Op.Ticket.Waiter] = true
		}
		if len(left) < 400 {
			t.Errorf("%d of 400 waiters have left the master that they still reach", len(left))
		}
	})
}

// 32 acquires per round trip admit the last of the woken readers only after its ticket would have expired.
func TestWaiters_KeepTicketAtInFlightLimit(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		const readers = 400
		c, writer := cl.Client(redlock.WithNodeTimeout(time.Second)), cl.Client().RWMutex("a").Writer()
		held := locktest.Acquire(t, writer)
		for range readers {
			go func() { _ = redlock.Do(t.Context(), c.RWMutex("a").Reader(), locktest.Noop) }()
		}
		time.Sleep(locktest.NodeTimeout)
		c.Inject(locktest.Latency(450 * ms))
		locktest.Release(t, held)
		time.Sleep(node.TicketTTL + time.Second)
		status, err := cl.Client().RWMutex("a").Inspect(t.Context())
		if served := 9 * 32; err != nil || status.Waiting < readers-served {
			t.Errorf("%d tickets after at most %d of %d readers were served: %v", status.Waiting, served, readers, err)
		}
		c.Inject(nil)
	})
}

func TestWaiters_DeadUnfairOnesAddBoundedDelay(t *testing.T) {
	for _, kind := range []string{"mutex", "group"} {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			l := locktest.Acquire(t, locktest.ExclusiveKinds[kind](cl.Client().Client, redlock.WithTTL(time.Hour)))
			ctx, cancel := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			for range 5 {
				c := cl.Client()
				wg.Go(func() { _, _ = locktest.ExclusiveKinds[kind](c.Client).Acquire(ctx) })
				time.Sleep(10 * ms)
				time.AfterFunc(200*ms, func() { c.Inject(locktest.Disconnect) })
			}
			rnd := rand.New(rand.NewPCG(1, 1))
			var got time.Time
			wg.Go(func() {
				locktest.Release(t, locktest.Acquire(t, locktest.ExclusiveKinds[kind](cl.Client().Client)))
				got = time.Now()
			})
			time.Sleep(time.Duration(300+rnd.IntN(100)) * ms)
			released := time.Now()
			locktest.Release(t, l)
			time.Sleep(5 * time.Second)
			cancel()
			wg.Wait()
			if d := got.Sub(released); d > 950*ms { // 100 ms per crashed waiter, plus up to 80 ms until the next poll
				t.Errorf("%s: acquired after %v behind 5 crashed waiters of 100 ms each", kind, d)
			}
		})
	}
}

// I6: waiters are served without gaps while a minority of the masters fails.
func TestWaiters_ServedAtAnyClusterSize(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		masters int
		fault   string
	}{{1, "stopped"}, {2, "stopped"}, {3, "stopped"}, {3, "slow"}, {4, "frozen"}, {locktest.Size(7, 5), "frozen"}} {
		locktest.RunMainKinds(t, tt.masters, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
			for _, n := range cl.Minority() {
				locktest.NodeFaults[tt.fault](n)
			}
			chk := locktest.NewChecker(t, 0)
			var wg sync.WaitGroup
			for i := range locktest.Size(30, 8) {
				c := cl.Client()
				wg.Go(func() { chk.Use(t.Context(), newLock(c.Client), i, 0, 5*ms) })
				time.Sleep(ms)
			}
			wg.Wait()
			if g := chk.MaxGap(5 * ms); g > 300*ms {
				t.Errorf("%s: free for %v with waiters", tt.fault, g)
			}
		})
	}
}

// Nearby clients must not starve one whose latency exceeds the reservation time.
func TestWaiters_DistantClientDoesNotStarve(t *testing.T) {
	locktest.SkipIfShort(t)
	t.Parallel()
	for _, rtt := range locktest.Cases(150*ms, 60*ms, 350*ms) {
		t.Run(rtt.String(), func(t *testing.T) {
			locktest.RunMainKinds(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
				chk := locktest.NewChecker(t, 0)
				ctx, cancel := context.WithCancel(t.Context())
				var wg sync.WaitGroup
				for i := range 6 {
					c := cl.Client()
					wg.Go(func() {
						for ctx.Err() == nil {
							chk.Use(ctx, newLock(c.Client), i, 0, 5*ms)
						}
					})
				}
				far := cl.NewClient(locktest.SkewedClock(0), redlock.WithNodeTimeout(500*ms))
				for i := range far.Links {
					locktest.InjectAll([]*locktest.Client{far}, i, func(*node.Op) locktest.Fault {
						return locktest.Fault{Delay: rtt}
					})
				}
				for range locktest.Size(3, 1) {
					start := time.Now()
					limited, done := context.WithTimeout(ctx, time.Minute)
					if l, err := newLock(far.Client).Acquire(limited); err != nil {
						t.Errorf("not acquired after %v: %v", time.Since(start), err)
					} else {
						if d := time.Since(start); d > 10*time.Second {
							t.Errorf("acquired after %v", d)
						}
						chk.Granted(locktest.Grant{Lease: l, ID: 99}, 0)
						chk.Ended(l)
						_ = l.Release(ctx)
					}
					done()
				}
				cancel()
				wg.Wait()
				if g := chk.MaxGap(5 * ms); g > 3500*ms {
					t.Errorf("free for %v with waiters", g)
				}
			})
		})
	}
}

// A long wait costs only heartbeats and a slow poll, and keeps FIFO order.
func TestWaiters_LongWaitSendsFewCommands(t *testing.T) {
	t.Parallel()
	wait := locktest.Size(time.Minute, 10*time.Second)
	locktest.RunMainKinds(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		l := locktest.Acquire(t, newLock(cl.Client().Client, redlock.WithTTL(24*time.Hour)))
		chk := locktest.NewChecker(t, 0)
		var wg sync.WaitGroup
		var clients []*locktest.Client
		for i := range 8 {
			c := cl.Client()
			clients = append(clients, c)
			wg.Go(func() { chk.Use(t.Context(), newLock(c.Client), i, 0, ms) })
			time.Sleep(10 * ms)
		}
		time.Sleep(wait)
		for i, c := range clients {
			if rate := float64(c.Links[0].Calls()) / wait.Seconds(); rate > 8 {
				t.Errorf("waiter %d sends %.1f commands a second", i, rate)
			}
		}
		start := time.Now()
		locktest.Release(t, l)
		wg.Wait()
		chk.WantOrder(8)
		if d := time.Since(start); d > 300*ms {
			t.Errorf("8 handoffs took %v", d)
		}
		cl.WantNoLeaks(11 * time.Second)
	})
}

func TestWaiters_ServedSoonAfterOutage(t *testing.T) {
	locktest.SkipIfShort(t)
	t.Parallel()
	for name, outage := range map[string]struct {
		down       int
		start, end func(cl *locktest.Cluster, i int)
	}{
		"two stopped": {
			2,
			func(cl *locktest.Cluster, i int) { cl.Nodes[i].Stop() },
			func(cl *locktest.Cluster, i int) { cl.Nodes[i].Start() },
		},
		"three frozen": {
			3,
			func(cl *locktest.Cluster, i int) { cl.Nodes[i].Freeze() },
			func(cl *locktest.Cluster, i int) { cl.Nodes[i].Thaw() },
		},
	} {
		t.Run(name, func(t *testing.T) {
			locktest.RunMainKinds(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
				cl.Options = locktest.Unguarded
				locktest.Acquire(t, newLock(cl.Client().Client, redlock.WithTTL(5*time.Second))) // never released
				chk := locktest.NewChecker(t, 0)
				var wg sync.WaitGroup
				for i := range locktest.Size(8, 3) {
					c := cl.Client()
					wg.Go(func() { chk.Use(t.Context(), newLock(c.Client), i, 0, ms) })
					time.Sleep(10 * ms)
				}
				for i := range outage.down {
					outage.start(cl, i)
				}
				time.Sleep(30 * time.Second)
				if len(chk.Grants) > 0 {
					t.Errorf("%d grants without a quorum", len(chk.Grants))
				}
				start := time.Now()
				for i := range outage.down {
					outage.end(cl, i)
				}
				wg.Wait()
				if d := chk.Grants[0].At.Sub(start); d > 5500*ms {
					t.Errorf("first grant %v after the outage", d)
				}
				if d := time.Since(start); d > 12*time.Second {
					t.Errorf("the holds of 1 ms were done %v after the outage", d)
				}
				cl.WantNoLeaks(11 * time.Second)
			})
		})
	}
}

func TestWaiters_WokenByMaxHoldAndClose(t *testing.T) {
	t.Parallel()
	locktest.RunEachKind(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		locktest.Acquire(t, newLock(cl.Client().Client, redlock.WithMaxHold(700*ms), redlock.WithAutoExtend(true)))
		start := time.Now()
		l := locktest.Acquire(t, newLock(cl.Client().Client))
		if d := time.Since(start); d > 1000*ms {
			t.Errorf("acquired after %v, the maximum hold is 700 ms", d)
		}
		locktest.Release(t, l)
		closing := cl.Client()
		locktest.Acquire(t, newLock(closing.Client))
		time.AfterFunc(500*ms, func() { _ = closing.Close() })
		start = time.Now()
		locktest.Release(t, locktest.Acquire(t, newLock(cl.Client().Client)))
		if d := time.Since(start); d > 800*ms {
			t.Errorf("acquired after %v, the client was closed after 500 ms", d)
		}
		cl.WantNoLeaks(11 * time.Second)
	})
}

// A release costs one message per node, regardless of the number of waiters and clients.
func TestWaiters_ReleaseWakesOnlyOne(t *testing.T) {
	t.Parallel()
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		l := locktest.Acquire(t, cl.Client().Mutex("a", redlock.WithTTL(time.Hour)))
		clients := make([]*locktest.Client, 20)
		for i := range clients {
			clients[i] = cl.Client()
		}
		var wg sync.WaitGroup
		got := make(chan *redlock.Lease, locktest.Size(200, 40))
		for i := range cap(got) {
			wg.Go(func() { got <- locktest.Acquire(t, clients[i%len(clients)].Mutex("a", redlock.WithTTL(time.Hour))) })
		}
		time.Sleep(locktest.Size(time.Minute, 5*time.Second))
		messages := func() (n int64) {
			for _, c := range clients {
				n += c.Links[0].Messages.Load()
			}
			return n
		}
		for l != nil {
			before := messages()
			locktest.Release(t, l)
			l = nil
			time.Sleep(100 * ms)
			if n := messages() - before; n > 1 || n == 0 && len(got) > 0 {
				t.Fatalf("%d messages of one node for one release", n)
			}
			if len(got) > 1 {
				t.Fatal("mutual exclusion violated")
			}
			if len(got) == 1 {
				l = <-got
			}
		}
		wg.Wait()
		cl.WantNoLeaks(11 * time.Second)
	})
}
