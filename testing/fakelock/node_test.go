package fakelock_test

import (
	"context"
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

// nodeTimeout is the default node timeout at the default TTL.
const nodeTimeout = 500 * time.Millisecond

// runSynctest runs f in a synctest bubble with a default fake.
func runSynctest(t *testing.T, f func(t *testing.T, fake *fakelock.Fake)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { f(t, fakelock.New(t)) })
}

// faults lists the ways to make a master unresponsive, with the latency of a call that needs its reply.
var faults = map[string]struct {
	inject, repair func(n *fakelock.Node)
	latency        time.Duration
}{
	"stopped":          {(*fakelock.Node).Stop, (*fakelock.Node).Start, 0},
	"dropped":          {(*fakelock.Node).Drop, (*fakelock.Node).Start, nodeTimeout},
	"stopped, dropped": {func(n *fakelock.Node) { n.Stop(); n.Drop() }, (*fakelock.Node).Start, nodeTimeout},
	"dropped, stopped": {func(n *fakelock.Node) { n.Drop(); n.Stop() }, (*fakelock.Node).Start, 0},
	"too slow":         {func(n *fakelock.Node) { n.Delay(time.Hour) }, func(n *fakelock.Node) { n.Delay(0) }, nodeTimeout},
}

func TestNode_OutageNeedsMajority(t *testing.T) {
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			runSynctest(t, func(t *testing.T, fake *fakelock.Fake) {
				x := fake.Client().Mutex("x")
				fault.inject(fake.Node(2))
				if d := elapsed(func() { wantFree(t, x) }); d != 0 {
					t.Errorf("one fails: took %v", d)
				}
				fault.inject(fake.Node(0))
				d := elapsed(func() {
					if _, err := x.TryAcquire(t.Context()); !errors.Is(err, redlock.ErrNoQuorum) {
						t.Errorf("two fail: %v", err)
					}
				})
				if d != fault.latency {
					t.Errorf("two fail: took %v, want %v", d, fault.latency)
				}
				fault.repair(fake.Node(0))
				if d := elapsed(func() { wantFree(t, x) }); d != 0 {
					t.Errorf("one is back: took %v", d)
				}
			})
		})
	}
}

// Dropped requests are not delivered after Start.
func TestNode_DropDiscardsRequests(t *testing.T) {
	runSynctest(t, func(t *testing.T, fake *fakelock.Fake) {
		l := tryAcquire(t, fake.Client().Mutex("x"))
		for i := range 3 {
			fake.Node(i).Drop()
		}
		if err := l.Extend(t.Context(), time.Minute); !errors.Is(err, redlock.ErrLeaseLost) {
			t.Errorf("an extension that is lost on the way: %v", err)
		}
		for i := range 3 {
			fake.Node(i).Start()
		}
		time.Sleep(time.Second)
		wantFree(t, fake.Client().Mutex("x"))
	})
}

func TestNode_DelaySetsRoundTrip(t *testing.T) {
	runSynctest(t, func(t *testing.T, fake *fakelock.Fake) {
		fake.Node(0).Delay(10 * time.Millisecond)
		fake.Node(1).Delay(30 * time.Millisecond)
		fake.Node(2).Delay(200 * time.Millisecond)
		var l *redlock.Lease
		if d := elapsed(func() { l = tryAcquire(t, fake.Client().Mutex("x")) }); d != 30*time.Millisecond {
			t.Errorf("took %v, want the time of the second fastest", d)
		}
		release(t, l)
	})
}

func TestNode_DelayHonorsNodeTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := fakelock.New(t, fakelock.WithNodes(1), fakelock.WithClientOptions(redlock.WithNodeTimeout(2*time.Second)))
		fake.Node(0).Delay(time.Second)
		var l *redlock.Lease
		if d := elapsed(func() { l = tryAcquire(t, fake.Client().Mutex("x")) }); d != time.Second {
			t.Errorf("took %v", d)
		}
		release(t, l)
	})
}

func TestNode_OnlyWipeLosesData(t *testing.T) {
	runSynctest(t, func(t *testing.T, fake *fakelock.Fake) {
		l := tryAcquire(t, fake.Client().Mutex("x"))
		for i := range 3 {
			fake.Node(i).Stop()
			fake.Node(i).Start()
		}
		if err := l.Verify(t.Context()); err != nil {
			t.Errorf("after a restart: %v", err)
		}
		fake.Node(0).Wipe()
		if err := l.Verify(t.Context()); err != nil {
			t.Errorf("one has forgotten: %v", err)
		}
		fake.Node(1).Wipe()
		if err := l.Verify(t.Context()); !errors.Is(err, redlock.ErrLeaseLost) {
			t.Errorf("two have forgotten: %v", err)
		}
	})
}

func TestNode_FastClocksExpireLease(t *testing.T) {
	for _, tt := range []struct {
		fast int
		want error
	}{{1, nil}, {2, redlock.ErrLeaseLost}} {
		runSynctest(t, func(t *testing.T, fake *fakelock.Fake) {
			for i := range tt.fast {
				fake.Node(i).ClockRate(1.5)
			}
			l := tryAcquire(t, fake.Client().Mutex("x", redlock.WithTTL(30*time.Second)))
			time.Sleep(21 * time.Second)
			if err := l.Verify(t.Context()); !errors.Is(err, tt.want) {
				t.Errorf("%d clocks run too fast: %v, want %v", tt.fast, err, tt.want)
			}
			if tt.want == nil {
				release(t, l)
			}
		})
	}
}

func TestNode_RejectsInvalidArguments(t *testing.T) {
	for want, misuse := range map[string]func(f *fakelock.Fake){
		"Node(3): there are 3 masters": func(f *fakelock.Fake) { f.Node(3).Stop() },
		"Node(-1)":                     func(f *fakelock.Fake) { f.Node(-1).Stop() },
		"Delay(-1ns)":                  func(f *fakelock.Fake) { f.Node(0).Delay(-1) },
		"ClockRate(0)":                 func(f *fakelock.Fake) { f.Node(0).ClockRate(0) },
		"ClockRate(-1)":                func(f *fakelock.Fake) { f.Node(0).ClockRate(-1) },
		"ClockRate(NaN)":               func(f *fakelock.Fake) { f.Node(0).ClockRate(math.NaN()) },
		"ClockRate(+Inf)":              func(f *fakelock.Fake) { f.Node(0).ClockRate(math.Inf(1)) },
	} {
		record(func(r *recorder) {
			misuse(fakelock.New(r))
			t.Errorf("%s: the test goes on", want)
		}).wantFailed(t, "fakelock: ", want)
	}
}

// timeToLock returns how long Do takes on a free mutex.
func timeToLock(t *testing.T, fake *fakelock.Fake) time.Duration {
	t.Helper()
	return elapsed(func() {
		if err := redlock.Do(t.Context(), fake.Client().Mutex("x"), func(context.Context) error { return nil }); err != nil {
			t.Error(err)
		}
	})
}

func TestNode_StartUnblocksWaiter(t *testing.T) {
	runSynctest(t, func(t *testing.T, fake *fakelock.Fake) {
		for i := range 3 {
			fake.Node(i).Stop()
		}
		time.AfterFunc(time.Minute, func() {
			for i := range 3 {
				fake.Node(i).Start()
			}
		})
		if d := timeToLock(t, fake); d < time.Minute || d > time.Minute+10*time.Second {
			t.Errorf("waited %v", d)
		}
	})
}

func TestNode_StartLeadsToQuarantineWithGuard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := fakelock.New(t, fakelock.WithClientOptions(redlock.WithRestartGuard(true)))
		for i := range 3 {
			fake.Node(i).Stop()
			fake.Node(i).Start()
		}
		if d := timeToLock(t, fake); d < time.Minute || d > time.Minute+5*time.Second {
			t.Errorf("waited %v, want about the default of WithMaxTTL", d)
		}
	})
}

func TestNode_GuardedMastersVoteUntilWiped(t *testing.T) {
	for nodes, prefix := range map[int]string{1: "lock", 2: "", 3: "{shop}:", 5: "a:b"} {
		synctest.Test(t, func(t *testing.T) {
			fake := fakelock.New(t, fakelock.WithNodes(nodes),
				fakelock.WithClientOptions(redlock.WithRestartGuard(true), redlock.WithKeyPrefix(prefix)))
			for i := range (nodes - 1) / 2 { // which would keep new masters from voting
				fake.Node(i).Stop()
			}
			release(t, tryAcquire(t, fake.Client().Mutex("x")))
			fake.Node(nodes - 1).Wipe()
			if _, err := fake.Client().Mutex("x").TryAcquire(t.Context()); !errors.Is(err, redlock.ErrNoQuorum) {
				t.Errorf("%d masters, after a wipe: %v", nodes, err)
			}
		})
	}
}

// Unlike in production, an idle client does not find the loss of data, so a test decides when the quarantine starts.
func TestNode_WipeGoesUnnoticedUntilNextCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := fakelock.New(t, fakelock.WithNodes(1), fakelock.WithClientOptions(redlock.WithRestartGuard(true)))
		fake.Node(0).Wipe()
		time.Sleep(time.Hour)
		if _, err := fake.Client().Mutex("x").TryAcquire(t.Context()); !errors.Is(err, redlock.ErrNoQuorum) {
			t.Errorf("an hour after a wipe: %v", err)
		}
	})
}

func TestNode_DelayBeyondTimeoutEndsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := fakelock.New(t, fakelock.WithNodes(1))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := redlock.Do(ctx, fake.Client().Mutex("a"), func(ctx context.Context) error {
			fake.Node(0).Delay(time.Second)
			<-ctx.Done()
			return nil
		})
		if !errors.Is(err, redlock.ErrLeaseLost) {
			t.Errorf("error %v, want a lost lease", err)
		}
	})
}

// Allocations stand in for the real time that the virtual hours take.
func TestNode_LongOutageIsCheap(t *testing.T) {
	for name, fail := range map[string]func(*fakelock.Node){
		"Drop": (*fakelock.Node).Drop, "Delay": func(n *fakelock.Node) { n.Delay(2 * nodeTimeout) },
	} {
		allocations := testing.AllocsPerRun(1, func() {
			synctest.Test(t, func(t *testing.T) {
				fake := fakelock.New(t)
				fail(fake.Node(0))
				for range 3 {
					if err := redlock.Do(t.Context(), fake.Client().Mutex("a"), func(context.Context) error { return nil }); err != nil {
						t.Error(err)
					}
					time.Sleep(time.Hour)
				}
			})
		})
		if allocations > 100_000 {
			t.Errorf("%s: three locks in three hours took %.0f allocations", name, allocations)
		}
	}
}

// As with real servers, it is the waiter's next attempt that finds the masters back.
func TestNode_StartWakesNoWaiter(t *testing.T) {
	for _, fail := range []func(*fakelock.Node){(*fakelock.Node).Stop, (*fakelock.Node).Drop} {
		for maxDelay, want := range map[time.Duration][2]time.Duration{
			0:         {0, 1100 * time.Millisecond},
			time.Hour: {time.Second, 6 * time.Second}, // until the client has subscribed again
		} {
			synctest.Test(t, func(t *testing.T) {
				f := fakelock.New(t, fakelock.WithNodes(1))
				const outage = 70 * time.Second
				fail(f.Node(0))
				time.AfterFunc(outage, f.Node(0).Start)
				began := time.Now()
				m := f.Client().Mutex("a", redlock.WithRetry(redlock.RetryPolicy{MaxDelay: maxDelay}))
				err := redlock.Do(t.Context(), m, func(context.Context) error { return nil })
				if took := time.Since(began) - outage; err != nil || took < want[0] || took > want[1] {
					t.Errorf("MaxDelay %v: error %v, %v after the recovery", maxDelay, err, took)
				}
			})
		}
	}
}
