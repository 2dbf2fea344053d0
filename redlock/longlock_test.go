package redlock_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/redlock"
)

// longTTL exceeds the default WithMaxTTL.
var longTTL = redlock.WithTTL(10 * time.Minute)

// rollingRestart restarts the given masters without their data, 15 s apart, and checks that other names stay available.
func (w *world) rollingRestart(masters ...int) {
	w.t.Helper()
	c := w.client()
	for _, i := range masters {
		wipeAndRestart(w.nodes[i])
		wantErr(w.t, tryUnrelated(w.t, c), nil)
		time.Sleep(15 * time.Second)
	}
}

// wantAttempt checks the result of TryAcquire, and releases the lock.
func wantAttempt(t *testing.T, lock redlock.Locker, want error) {
	t.Helper()
	l, err := lock.TryAcquire(t.Context())
	wantErr(t, err, want)
	if err == nil {
		release(t, l)
	}
}

func TestQuarantine_LongLockBarsOnlyItsName(t *testing.T) {
	for name, tt := range map[string]struct {
		opt     redlock.Option
		release bool
		want    error
	}{
		"held":         {longTTL, false, redlock.ErrNotAcquired},
		"released":     {longTTL, true, nil},
		"minimum hold": {redlock.WithMinHold(23 * time.Hour), true, redlock.ErrNotAcquired},
	} {
		for n := 3; n <= 5; n++ {
			t.Run(fmt.Sprint(name, "/", n), func(t *testing.T) {
				forgetting(t, n, func(t *testing.T, w *world) {
					if l := acquire(t, w.client().Mutex("a", tt.opt)); tt.release {
						release(t, l)
					}
					for i := range n {
						w.rollingRestart(i)
					}
					wantAttempt(t, w.client().Mutex("a"), tt.want)
				})
			})
		}
	}
}

func TestLongLock_CopiedInFallback(t *testing.T) {
	long := redlock.WithTTL(10 * time.Minute)
	t.Run("the clock of the master is 2 s behind", func(t *testing.T) {
		forgetting(t, 3, func(t *testing.T, w *world) {
			w.nodes[1].ClockStep(-2 * time.Second)
			l := w.bare(kinds["mutex"], long)
			wipeAndRestart(w.nodes[1])
			wantExclusive(t, l, w.client(), 10*time.Second)
		})
	})
	t.Run("two masters restart two minutes apart", func(t *testing.T) {
		forgetting(t, 3, func(t *testing.T, w *world) {
			l := acquire(t, w.client().Mutex("a", long))
			for _, n := range w.majority() {
				wipeAndRestart(n)
				time.Sleep(2 * time.Minute)
			}
			wantExclusive(t, l, w.client(), 10*time.Second)
		})
	})
	t.Run("a third master misses one check", func(t *testing.T) {
		forgetting(t, 3, func(t *testing.T, w *world) {
			l := w.bare(kinds["mutex"], long)
			wipeAndRestart(w.nodes[1])
			time.Sleep(2 * time.Minute)
			rival := w.client()
			rival.lines[2].meddle(only(node.Check, func(op *node.Op) fault {
				rival.lines[2].meddle(nil)
				return deafen(op)
			}))
			wantExclusive(t, l, rival, 10*time.Second)
		})
	})
}

func TestLongLock_OnlyWitnessMissesOneCheck(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		l := w.bare(kinds["mutex"], longTTL)
		wipeAndRestart(w.nodes[1])
		time.Sleep(2 * time.Minute)
		rival := w.client()
		rival.lines[0].meddle(only(node.Check, func(op *node.Op) fault {
			rival.lines[0].meddle(nil)
			return deafen(op)
		}))
		wantExclusive(t, l, rival, 10*time.Second)
	})
}

func TestLongLock_SurvivesRollingRestarts(t *testing.T) {
	for how, end := range map[string]func(t *testing.T, l *redlock.Lease){
		"until its TTL has passed":            func(_ *testing.T, l *redlock.Lease) { time.Sleep(l.Validity() + 7*time.Second) },
		"until it is released":                func(t *testing.T, l *redlock.Lease) { wantErr(t, l.Release(t.Context()), redlock.ErrLeaseLost) },
		"until its holder learns of the loss": func(t *testing.T, l *redlock.Lease) { wantErr(t, l.Verify(t.Context()), redlock.ErrLeaseLost) },
	} {
		for kind, of := range rivals() {
			t.Run(how+", "+kind, func(t *testing.T) {
				forgetting(t, 3, func(t *testing.T, w *world) {
					l, rival := acquire(t, of[0](w.client().Client, longTTL)), of[1](w.client().Client)
					w.rollingRestart(0, 1, 2, 0, 1, 2)
					time.Sleep(5 * time.Minute)
					wantAttempt(t, rival, redlock.ErrNotAcquired)
					end(t, l)
					time.Sleep(limit)
					wantAttempt(t, rival, nil)
				})
			})
		}
	}
}

func TestLongLock_ForceReleaseRemovesCopies(t *testing.T) {
	for _, restarts := range [][]int{{0, 1}, {1, 2}, {0, 1, 2}} {
		for _, rests := range []bool{false, true} {
			t.Run(fmt.Sprint(restarts, " minimum hold ", rests), func(t *testing.T) {
				forgetting(t, 3, func(t *testing.T, w *world) {
					l := acquire(t, w.client().Mutex("a", longTTL, redlock.WithMinHold(time.Hour)))
					if rests {
						release(t, l)
					}
					w.rollingRestart(restarts...)
					m := w.client().Mutex("a")
					wantAttempt(t, m, redlock.ErrNotAcquired)
					admin := w.client(unguarded...).Mutex("a") // as in the command
					if s, err := admin.Inspect(t.Context()); err != nil || s.State != redlock.StateFull || s.Holders[0].Released != rests {
						t.Errorf("Inspect = %+v, %v", s, err)
					}
					wantErr(t, admin.ForceRelease(t.Context(), l.Holder()), nil)
					wantAttempt(t, m, nil)
					w.rollingRestart(0, 1, 2)
					wantAttempt(t, m, nil)
				})
			})
		}
	}
}

func TestLongLock_ReleaseOvertakesCopy(t *testing.T) {
	for kind, of := range kinds {
		t.Run(kind, func(t *testing.T) {
			forgetting(t, 3, func(t *testing.T, w *world) {
				holder, c := w.client(), w.client()
				holder.meddle(only(node.Check, cut))
				l := acquire(t, of(holder.Client, longTTL))
				c.lines[1].meddle(func(op *node.Op) fault {
					if op.Kind == node.CopyLong && len(op.Page.Entries) > 0 {
						go func() { _ = l.Release(t.Context()) }()
						return fault{delay: limit / 2}
					}
					return fault{}
				})
				wipeAndRestart(w.nodes[1])
				wantErr(t, tryUnrelated(t, c), nil)
				time.Sleep(15 * time.Second)
				wantOver(t, l, redlock.ErrReleased)
				w.nodes[0].Stop()
				wantAttempt(t, of(c.Client), nil)
			})
		})
	}
}

func TestLongLock_ReleaseReachesAllMasters(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		wipeAndRestart(w.nodes[1])
		l := acquire(t, c.Mutex("a", longTTL))
		time.Sleep(15 * time.Second)
		release(t, l)
		w.nodes[0].Stop()
		wantAttempt(t, c.Mutex("a"), nil)
	})
}

// A lock that one master has kept cannot be told from one that a bare majority has granted.
func TestLongLock_MissedRelease(t *testing.T) {
	for _, exits := range []bool{false, true} {
		t.Run(fmt.Sprint("the holder exits: ", exits), func(t *testing.T) {
			forgetting(t, 3, func(t *testing.T, w *world) {
				holder, c := w.client(), w.client()
				l := acquire(t, holder.Mutex("a", longTTL))
				w.nodes[0].Stop()
				release(t, l)
				if exits {
					_ = holder.Close()
				}
				w.nodes[0].Start()
				wantErr(t, tryUnrelated(t, c), nil)
				time.Sleep(15 * time.Second)
				w.rollingRestart(1, 2)
				wantErr(t, tryUnrelated(t, c), nil)
				if exits {
					wantAttempt(t, c.Mutex("a"), redlock.ErrNotAcquired)
					wantErr(t, c.Mutex("a").ForceRelease(t.Context(), l.Holder()), nil)
				}
				wantAttempt(t, c.Mutex("a"), nil)
			})
		})
	}
}

func TestLongLock_IsolatedClientDoesNotResolve(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		l, isolated := w.bare(kinds["mutex"], longTTL), w.client()
		wipeAndRestart(w.nodes[1])
		isolated.lines[0].meddle(cut)
		isolated.lines[2].meddle(cut)
		wantErr(t, tryUnrelated(t, isolated), redlock.ErrNoQuorum)
		time.Sleep(2 * time.Minute)
		wantExclusive(t, l, w.client(), time.Minute)
	})
}

func TestLongLock_MinHoldStartsDuringQuarantine(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		l, rival := w.bare(kinds["mutex"], redlock.WithMinHold(time.Hour)), w.client()
		wipeAndRestart(w.nodes[1])
		wantErr(t, tryUnrelated(t, rival), nil)
		time.Sleep(ttl / 2)
		wantErr(t, l.Release(t.Context()), redlock.ErrLeaseLost)
		time.Sleep(59 * time.Minute)
		wantAttempt(t, rival.Mutex("a"), redlock.ErrNotAcquired)
		time.Sleep(time.Minute)
		wantAttempt(t, rival.Mutex("a"), nil)
	})
}

func TestLongLock_PermitBarsOnlyItsSlot(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		s := w.client().Semaphore("a", 3, longTTL)
		first := acquire(t, s)
		w.rollingRestart(0, 1, 2)
		for range 2 {
			if l, err := s.TryAcquire(t.Context()); err != nil || l.Permit() == first.Permit() {
				t.Fatalf("no other permit: %v", err)
			}
		}
		wantAttempt(t, s, redlock.ErrNotAcquired)
	})
}

func TestLongLock_DowngradeAdmitsReaders(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		rw, rival := w.client().RWMutex("a", longTTL), w.client().RWMutex("a")
		l := acquire(t, rw.Writer())
		w.rollingRestart(0)
		wantErr(t, rw.Downgrade(t.Context(), l), nil)
		w.rollingRestart(1, 2, 0)
		wantAttempt(t, rival.Reader(), nil)
		wantAttempt(t, rival.Writer(), redlock.ErrNotAcquired)
	})
}

func TestLongLock_OneClientCopiesAllPages(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		const locks = 300
		holder := w.client()
		holder.lines[2].meddle(cut)
		for i := range locks {
			acquire(t, holder.Mutex(fmt.Sprint("a \n", i), longTTL))
			time.Sleep(ms / 7) // several end in the same millisecond
		}
		wipeAndRestart(w.nodes[1])
		clients := make([]*peer, 5)
		for i := range clients {
			clients[i] = w.client()
			clients[i].meddle(only(node.ListLong, latency(10*ms)))
			wantErr(t, tryUnrelated(t, clients[i]), nil)
		}
		time.Sleep(15 * time.Second)
		pages := 0
		for _, c := range clients {
			pages += len(c.sent(node.ListLong))
		}
		if pages != 2 {
			t.Errorf("%d pages were read, want 2", pages)
		}
		for i := range locks {
			if value(t, w.nodes[1], fmt.Sprint("a \n", i)) == "" {
				t.Fatalf("lock %d was not copied", i)
			}
		}
	})
}

func TestLongLock_SourceLosesDataWhileCopied(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		l, rival := w.bare(kinds["mutex"], redlock.WithTTL(time.Minute+time.Second)), w.client()
		time.Sleep(time.Second)
		wipeAndRestart(w.nodes[1])
		rival.lines[0].meddle(only(node.ListLong, func(*node.Op) fault {
			w.nodes[0].Wipe()
			return fault{}
		}))
		wantExclusive(t, l, rival, 5*time.Second)
	})
}

func TestLongLock_LateReleaseRemovesCopies(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		l := acquire(t, c.Mutex("a", longTTL))
		time.Sleep(time.Second)
		c.lines[0].meddle(cut)
		release(t, l)
		w.rollingRestart(1)
		c.lines[0].meddle(nil)
		time.Sleep(time.Minute)
		if holds(t, w.nodes[0], "a", l.Holder()) {
			t.Fatal("setup: the release has not arrived")
		}
		w.rollingRestart(2)
		wantAttempt(t, w.client().Mutex("a"), nil)
	})
}

func TestLongLock_FailingSourceIsSkipped(t *testing.T) {
	forgetting(t, 5, func(t *testing.T, w *world) {
		c := w.client()
		acquire(t, c.Mutex("a", redlock.WithTTL(time.Hour)))
		time.Sleep(time.Second)
		c.lines[0].meddle(only(node.ListLong, deafen))
		wipeAndRestart(w.nodes[1])
		wantErr(t, tryUnrelated(t, c), nil)
		time.Sleep(3 * time.Minute)
		c.lines[0].meddle(cut)
		c.lines[2].meddle(cut)
		wantErr(t, tryUnrelated(t, c), nil)
	})
}
