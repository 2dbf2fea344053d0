package redlock_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

func TestLease_ConcurrentReadsWhileEnding(t *testing.T) {
	ends := map[string]func(c *locktest.Client, l *redlock.Lease){
		"release":  func(_ *locktest.Client, l *redlock.Lease) { _ = l.Release(context.Background()) },
		"close":    func(c *locktest.Client, _ *redlock.Lease) { _ = c.Close() },
		"deadline": func(_ *locktest.Client, l *redlock.Lease) { <-l.Context().Done() },
	}
	for name, end := range ends {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				for _, n := range cl.Nodes {
					n.Delay(time.Millisecond)
				}
				c := cl.Client()
				l := locktest.Acquire(t, c.Mutex("a", redlock.WithTTL(time.Second)))
				var wg sync.WaitGroup
				for range 4 {
					wg.Go(func() {
						ended := false
						for range 100 {
							err := l.Context().Err()
							valid, until, cause := l.Validity(), l.Until(), context.Cause(l.Context())
							if ended && (valid != 0 || err == nil || cause == nil || until.After(time.Now())) {
								t.Errorf("an ended lease became valid again: %v, %v, %v", valid, err, cause)
							}
							ended = ended || valid == 0 && err != nil
							_, _, _, _ = l.Holder(), l.Token(), l.Names(), l.AutoExtending()
							time.Sleep(15 * time.Millisecond)
						}
					})
					wg.Go(func() {
						for range 50 {
							_ = l.Verify(t.Context())
							l.StopAutoExtend()
							time.Sleep(time.Millisecond)
						}
					})
				}
				time.Sleep(500 * time.Millisecond)
				end(c, l)
				wg.Wait()
				locktest.WantEnded(t, l, nil)
			})
		})
	}
}

func TestLease_OutlivesChildContext(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		l, err := cl.Client().Mutex("a").Acquire(context.WithValue(ctx, ctxKey{}, "kept"))
		locktest.WantErr(t, err, nil)
		if l.Context().Value(ctxKey{}) != "kept" {
			t.Error("the acquire context's values were dropped")
		}
		child, stop := context.WithCancel(l.Context())
		stop()
		<-child.Done()
		time.Sleep(2 * time.Second)
		locktest.WantHeld(t, l, locktest.Validity(ttl)-2*time.Second)
	})
}

func TestLease_NamesReturnsCopy(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		l := locktest.Acquire(t, cl.Client().Mutex("a"))
		l.Names()[0] = "other"
		if l.Name() != "a" || l.Names()[0] != "a" {
			t.Errorf("lease of %q", l.Names())
		}
		locktest.Release(t, l)
		cl.WantFree()
	})
}

func TestLease_UntilReportsEndTime(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		released, ran := locktest.Acquire(t, c.Mutex("a")), locktest.Acquire(t, c.Mutex("b"))
		start := time.Now()
		time.Sleep(time.Second)
		locktest.Release(t, released)
		time.Sleep(time.Minute)
		if d := released.Until().Sub(start); d != time.Second {
			t.Errorf("released after %v, want 1s", d)
		}
		if d := ran.Until().Sub(start); d != locktest.Validity(ttl) {
			t.Errorf("expired after %v, want %v", d, locktest.Validity(ttl))
		}
	})
}

// Short and long extensions whose replies are lost must not inflate the validity, in either order.
func TestLease_ValidityNeverExceedsQuorumTTL(t *testing.T) {
	for seed := range uint64(30) {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			rnd := rand.New(rand.NewPCG(seed, 2))
			c := cl.Client()
			l := locktest.Acquire(t, c.Mutex("a"))
			for range 30 {
				for _, link := range c.Links {
					link.Inject([]locktest.Injector{nil, nil, locktest.Disconnect, locktest.DropReply}[rnd.IntN(4)])
				}
				ctx, cancel := context.WithTimeout(t.Context(), 3*locktest.NodeTimeout)
				_ = l.Extend(ctx, time.Duration(rnd.IntN(4000)+10)*time.Millisecond)
				cancel()
				time.Sleep(time.Duration(rnd.IntN(500)) * time.Millisecond)
				if l.Validity() == 0 {
					return
				}
				if kept := quorumTTL(t, cl, l); l.Validity() >= kept {
					t.Fatalf("seed %d: validity %v exceeds quorum TTL %v", seed, l.Validity(), kept)
				}
			}
		})
	}
}

func TestLease_SuspendDuringExtension(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		clock := &locktest.FakeClock{}
		c := cl.ClientWithClock(clock)
		l := locktest.Acquire(t, c.Mutex("a"))
		for _, n := range cl.Nodes {
			n.Delay(locktest.NodeTimeout / 2)
		}
		time.AfterFunc(locktest.NodeTimeout/4, func() { clock.Advance(time.Minute) })
		err := l.Extend(t.Context(), ttl)
		if v := l.Validity(); v != 0 {
			t.Errorf("validity %v after a 1 min suspend", v)
		}
		if d := locktest.Elapsed(func() { <-l.Context().Done() }); d > 100*time.Millisecond {
			t.Errorf("the context ended after %v of running time", d)
		}
		locktest.WantEnded(t, l, redlock.ErrLeaseLost)
		locktest.WantErr(t, err, redlock.ErrLeaseLost)
	})
}

// FromContext returns nil outside Do, and a custom Locker or a test may produce a zero Lease.
func TestLease_ZeroValue(t *testing.T) {
	none, _ := redlock.FromContext(t.Context())
	for what, l := range map[string]*redlock.Lease{"nil": none, "zero": {}} {
		if l.Name() != "" || l.Names() != nil || l.Token() != 0 || l.Holder() != "" || l.Position() != 0 ||
			l.Permit() != -1 || l.AutoExtending() || !l.Until().IsZero() {
			t.Errorf("%s: the lease describes a lock", what)
		}
		locktest.WantEnded(t, l, redlock.ErrLeaseLost)
		l.StopAutoExtend()
		for name, err := range map[string]error{
			"Release": l.Release(t.Context()),
			"Extend":  l.Extend(t.Context(), time.Minute),
			"Verify":  l.Verify(t.Context()),
			"Context": context.Cause(l.Context()),
			"Do":      redlock.Do(t.Context(), fixedLocker{l}, func(context.Context) error { panic("it ran") }),
		} {
			if !errors.Is(err, redlock.ErrLeaseLost) || !errors.Is(err, redlock.ErrInvalid) ||
				!strings.Contains(err.Error(), "inside of Do from FromContext") {
				t.Errorf("%s, %s: %v", what, name, err)
			}
		}
	}
}

func TestLease_ExpiresWithoutRelease(t *testing.T) {
	for _, d := range []time.Duration{10 * time.Millisecond, time.Second, time.Hour} {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			holder := cl.ShortTTLClient()
			l := locktest.Acquire(t, holder.Mutex("a", redlock.WithTTL(d)))
			holder.Inject(locktest.Disconnect)
			other := cl.Client().Mutex("a")
			time.Sleep(d - time.Millisecond)
			_, err := other.TryAcquire(t.Context())
			if !errors.Is(err, redlock.ErrNotAcquired) {
				t.Errorf("TTL %v, 1 ms before expiry: %v", d, err)
			}
			time.Sleep(2 * time.Millisecond)
			locktest.Acquire(t, other)
			locktest.WantEnded(t, l, redlock.ErrLeaseLost)
		})
	}
}

func TestLease_KeysRemovedAtDeadline(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.Acquire(t, cl.Client().Mutex("a"))
		time.Sleep(locktest.Validity(ttl) - 1)
		cl.WantLocks(3)
		time.Sleep(time.Nanosecond)
		cl.WantFree()
	})
}

func TestLease_SuspendEndsImmediately(t *testing.T) {
	for _, extend := range []bool{false, true} {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			clock := &locktest.FakeClock{}
			c := cl.ClientWithClock(clock, redlock.WithAutoExtend(extend))
			l := locktest.Acquire(t, c.Mutex("a", redlock.WithTTL(10*time.Minute)))
			idle := locktest.Acquire(t, c.Mutex("b", redlock.WithTTL(3*time.Hour)))
			time.Sleep(time.Second)
			done := l.Context().Done() // a later call would end the lease without the scheduler
			clock.Advance(time.Hour)
			if v := l.Validity(); v != 0 {
				t.Errorf("validity %v after a 1 h suspend", v)
			}
			if v := idle.Validity(); v != locktest.Validity(3*time.Hour)-time.Hour-time.Second && !extend {
				t.Errorf("validity %v of the other lease", v)
			}
			if d := locktest.Elapsed(func() { <-done }); d > 100*time.Millisecond {
				t.Errorf("the context ended after %v of running time", d)
			}
			locktest.WantEnded(t, l, redlock.ErrLeaseLost)
			locktest.WantErr(t, l.Extend(t.Context(), ttl), redlock.ErrLeaseLost)
			locktest.WantErr(t, l.Verify(t.Context()), redlock.ErrLeaseLost)
			cl.WantLocks(3) // only b remains
		})
	}
}

func TestLease_SuspendCountsTowardMaxHold(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		clock := &locktest.FakeClock{}
		l := locktest.Acquire(t, cl.ClientWithClock(clock).Mutex("a", redlock.WithTTL(3*time.Hour),
			redlock.WithMaxHold(time.Hour)))
		done := l.Context().Done()
		clock.Advance(2 * time.Hour)
		if d := locktest.Elapsed(func() { <-done }); d > 100*time.Millisecond {
			t.Errorf("the context ended after %v of running time", d)
		}
	})
}

// I4: wherever an acquire or extension is paused, the pause does not postpone the lease's end.
func TestLease_PauseDoesNotDelayCancellation(t *testing.T) {
	for reading := range int64(20) {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			clock := new(interruptingClock)
			c := cl.ClientWithClock(clock, redlock.WithTTL(time.Second))
			locktest.Acquire(t, c.Mutex("other", redlock.WithTTL(time.Hour))) // keeps the scheduler running
			time.Sleep(110 * ms)
			clock.interruptAt(reading, func() { time.Sleep(60 * ms) }) // ends before the scheduler's next check
			l := locktest.Acquire(t, c.Mutex("a"))
			if clock.readings.Load() > 0 {
				locktest.WantErr(t, l.Extend(t.Context(), time.Second), nil)
			}
			clock.readings.Store(0)
			derived, cancel := context.WithCancel(l.Context()) // does not check the clock, so it relies on the scheduler
			defer cancel()
			locktest.Acquire(t, cl.Client().Mutex("a"))
			locktest.WantErr(t, context.Cause(derived), redlock.ErrLeaseLost)
		})
	}
}

func TestLease_FoundInOwnContext(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		l := locktest.Acquire(t, cl.Client().Mutex("a"))
		if found, ok := redlock.FromContext(l.Context()); !ok || found != l {
			t.Errorf("%v, %v", found, ok)
		}
	})
}

func TestLease_ExpiryReportsProcessStall(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		clock := &locktest.FakeClock{}
		l := locktest.Acquire(t, cl.ClientWithClock(clock).Mutex("a"))
		time.Sleep(ttl / 10)
		done := l.Context().Done()
		clock.Advance(ttl + time.Minute)
		<-done
		if err := context.Cause(l.Context()); !strings.Contains(err.Error(), "its time ran out while this process was paused for 1m") {
			t.Error(err)
		}
	})
}

// A process that is short of CPU misses its renewals without any long pause.
func TestLease_ExpiryBlamesCPUOnlyForMissedRenewal(t *testing.T) {
	for _, auto := range []bool{false, true} {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			clock := &locktest.FakeClock{}
			l := locktest.Acquire(t, cl.ClientWithClock(clock).Mutex("a", redlock.WithTTL(500*ms), redlock.WithAutoExtend(auto)))
			clock.Advance(500 * ms)
			<-l.Context().Done()
			if err := context.Cause(l.Context()); strings.Contains(err.Error(), "CPU load of this process") != auto {
				t.Errorf("automatic extension %v: %v", auto, err)
			}
		})
	}
}

// quorumTTL returns how much longer a quorum stores the lease.
func quorumTTL(t *testing.T, cl *locktest.Cluster, l *redlock.Lease) time.Duration {
	t.Helper()
	var kept []time.Duration
	for _, n := range cl.Nodes {
		if locktest.HasLock(t, n, l.Name(), l.Holder()) {
			kept = append(kept, locktest.LockTTL(t, n, l.Name()))
		}
	}
	slices.Sort(kept)
	if q := len(cl.Majority()); len(kept) >= q {
		return kept[len(kept)-q]
	}
	return 0
}

func TestUntil_IsNotMovedByPause(t *testing.T) {
	for _, maxHold := range []time.Duration{0, ttl / 2} {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			// The clock lags and then catches up, so that the client finds its deadline in the past, as after a pause.
			var clock locktest.FakeClock
			clock.Advance(-3 * ttl)
			l := locktest.Acquire(t, cl.ClientWithClock(&clock).Mutex("a", redlock.WithMaxHold(maxHold)))
			deadline := l.Until()
			clock.Advance(3 * ttl)
			<-l.Context().Done()
			if moved := l.Until().Sub(deadline); moved != 0 {
				t.Errorf("maximum hold %v: the end has moved by %v", maxHold, moved)
			}
		})
	}
}
