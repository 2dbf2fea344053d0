package redlock_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

func mustDetach(t *testing.T, l *redlock.Lease) string {
	t.Helper()
	handle, err := l.Detach(t.Context())
	wantErr(t, err, nil)
	return handle
}

func wantResume(t *testing.T, m *redlock.Mutex, handle string, want error) *redlock.Lease {
	t.Helper()
	l, err := m.Resume(t.Context(), handle)
	wantErr(t, err, want, redlock.ErrNotAcquired)
	return l
}

func TestDetach_LockStaysForItsTTL(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		l := acquire(t, c.Mutex("a", redlock.WithAutoExtend(true)))
		handle := mustDetach(t, l)
		wantOver(t, l, redlock.ErrDetached)
		wantErr(t, l.Release(t.Context()), redlock.ErrReleased)
		_, err := l.Detach(t.Context())
		wantErr(t, err, redlock.ErrDetached)
		time.Sleep(ttl - ms)
		wantErr(t, c.Close(), nil)
		w.wantLocks(3)
		time.Sleep(2 * ms)
		wantResume(t, w.client().Mutex("a"), handle, redlock.ErrLeaseLost)
		w.wantFree()
	})
}

func TestDetach_Invalid(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		refuse := func(ctx context.Context) error {
			l, _ := redlock.FromContext(ctx)
			_, err := l.Detach(ctx)
			wantErr(t, err, redlock.ErrInvalid)
			return l.Verify(ctx)
		}
		wantErr(t, redlock.Do(t.Context(), c.Mutex("a"), refuse), nil)
		for _, lock := range []redlock.Locker{c.Semaphore("a", 1), c.RWMutex("a").Reader(), c.RWMutex("b").Writer()} {
			wantErr(t, refuse(acquire(t, lock).Context()), nil)
		}
		wantErr(t, refuse(t.Context()), redlock.ErrLeaseLost) // a nil lease
	})
}

func TestDetach_RepairsBareMajority(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		c.lines[2].meddle(only(node.Acquire, cut))
		l := acquire(t, c.Mutex("a"))
		handle := mustDetach(t, l)
		synctest.Wait()
		w.nodes[0].Stop()
		wantResume(t, w.client().Mutex("a"), handle, nil)
	})
}

func TestDetach_ReportsLostLock(t *testing.T) {
	bubble(t, 1, func(t *testing.T, w *world) {
		l := acquire(t, w.client().Mutex("a"))
		drop(t, w.nodes[0], l)
		_, err := l.Detach(t.Context())
		wantErr(t, err, redlock.ErrLeaseLost)
	})
}

func TestResume_PassesWaitersOnce(t *testing.T) {
	for n := 1; n <= 5; n++ {
		bubble(t, n, func(t *testing.T, w *world) {
			m := w.client().Mutex("a", redlock.WithFair(true))
			first := acquire(t, w.client().Mutex("a"))
			waited := make(chan error, 1)
			go func() { waited <- redlock.Do(t.Context(), m, nothing) }()
			handle := mustDetach(t, first)
			time.Sleep(time.Second)
			for _, down := range w.minority() {
				down.Stop()
			}
			second := wantResume(t, m, handle, nil)
			wantHeld(t, second, valid(ttl))
			wantResume(t, m, handle, redlock.ErrLeaseLost)
			time.Sleep(ttl - 500*ms)
			if second.Token() <= first.Token() || second.Holder() == first.Holder() || len(waited) > 0 {
				t.Errorf("token %d after %d, %d waiters served", second.Token(), first.Token(), len(waited))
			}
			release(t, second)
			wantErr(t, <-waited, nil)
			wantResume(t, m, handle, redlock.ErrLeaseLost)
		})
	}
}

// Each caller is nearest to another master.
func TestResume_Race(t *testing.T) {
	for callers, winners := range map[int]int{2: 1, 3: 0} {
		bubble(t, 3, func(t *testing.T, w *world) {
			handle := mustDetach(t, acquire(t, w.client().Mutex("a")))
			synctest.Wait()
			results := make(chan error)
			for i := range callers {
				c := w.client()
				c.meddle(latency(10 * ms))
				c.lines[i].meddle(nil)
				go func() {
					_, err := c.Mutex("a").Resume(t.Context(), handle)
					results <- err
				}()
			}
			won := 0
			for range callers {
				if err := <-results; err == nil {
					won++
				} else {
					wantErr(t, err, redlock.ErrLeaseLost)
				}
			}
			if won != winners {
				t.Errorf("%d of %d callers won, want %d", won, callers, winners)
			}
			w.wantLocks(2 * winners)
		})
	}
}

func TestResume_AfterOutage(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		handle, c := mustDetach(t, acquire(t, w.client().Mutex("a"))), w.client()
		c.lines[0].meddle(cut)
		c.lines[1].meddle(cut)
		wantResume(t, c.Mutex("a"), handle, redlock.ErrNoQuorum)
		c.meddle(nil)
		wantResume(t, c.Mutex("a"), handle, nil)
	})
}

func TestResume_DelayedRepairDoesNotRenewHandle(t *testing.T) {
	bubble(t, 1, func(t *testing.T, w *world) {
		c := w.client()
		handle := mustDetach(t, acquire(t, c.Mutex("a")))
		repair := c.sent(node.Acquire)[0].op
		repair.Kind = node.Repair
		c.meddle(only(node.Release, cut))
		wantResume(t, c.Mutex("a", redlock.WithTTL(time.Second)), handle, nil)
		time.Sleep(2 * time.Second)
		w.nodes[0].Run(&repair)
		wantResume(t, c.Mutex("a"), handle, redlock.ErrLeaseLost)
	})
}

// The successor has a greater WithMaxTTL, so only the first client regards the lock as long.
func TestResume_RemovesCopiesOfLongLock(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		handle := mustDetach(t, acquire(t, w.client().Mutex("a", longTTL)))
		w.rollingRestart(0)
		release(t, wantResume(t, w.client(redlock.WithMaxTTL(time.Hour)).Mutex("a"), handle, nil))
		w.rollingRestart(1, 2)
		wantAttempt(t, w.client().Mutex("a"), nil)
	})
}

func TestResume_StopsReleasingAfterTTL(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		c.lines[0].meddle(cut)
		release(t, wantResume(t, c.Mutex("a"), mustDetach(t, acquire(t, c.Mutex("a"))), nil))
		time.Sleep(2 * ttl)
		before := len(c.sent(node.Release))
		time.Sleep(ttl)
		if more := len(c.sent(node.Release)) - before; before == 0 || more > 0 {
			t.Errorf("%d releases to the failed master, then %d more", before, more)
		}
	})
}

func TestResume_InvalidHandle(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		handle := mustDetach(t, acquire(t, c.Mutex("a")))
		for i := range handle {
			wantResume(t, c.Mutex("a"), handle[:i], redlock.ErrInvalid)
			wantResume(t, c.Mutex("a"), handle[:i]+handle[i+1:], redlock.ErrInvalid)
		}
		wantResume(t, c.Mutex("b"), handle, redlock.ErrInvalid)
		wantResume(t, w.client(redlock.WithKeyPrefix("other")).Mutex("a"), handle, redlock.ErrInvalid)
		wantResume(t, c.Mutex("b,c"), mustDetach(t, acquire(t, c.Group([]string{"b", "c"}))), redlock.ErrInvalid)
		wantResume(t, c.Mutex("a"), handle, nil)
	})
}

func TestResume_ReadsHandleVersion1(t *testing.T) {
	bubble(t, 1, func(t *testing.T, w *world) {
		take(t, w.nodes[0], "a", "old", ttl)
		wantResume(t, w.client().Mutex("a"), "rl1.b2xk.10000.e8b68cd36ae6e28b", nil)
	})
}

func TestResume_GroupOnRealMasters(t *testing.T) {
	var events []string
	record := func(_ context.Context, e redlock.Event) {
		switch e := e.(type) {
		case redlock.AcquireEvent:
			events = append(events, fmt.Sprint("resumed=", e.Resumed))
		case redlock.ReleaseEvent:
			events = append(events, fmt.Sprint("detached=", e.Detached))
		}
	}
	c, err := redlock.Open(redistest.URLs(redistest.Start(t, 3)), redlock.WithObserver(record), redlock.WithNodeTimeout(4*time.Second))
	wantErr(t, err, nil)
	defer c.Close()
	group := c.Group([]string{"a", "b"}, longTTL)
	handle := mustDetach(t, acquire(t, group))
	l, err := group.Resume(t.Context(), handle)
	wantErr(t, err, nil)
	release(t, l)
	_, err = group.Resume(t.Context(), handle)
	wantErr(t, err, redlock.ErrLeaseLost)
	wantErr(t, c.Close(), nil)
	if want := []string{"resumed=false", "detached=true", "resumed=true", "detached=false", "resumed=true"}; !slices.Equal(events, want) {
		t.Errorf("events %q, want %q", events, want)
	}
}
