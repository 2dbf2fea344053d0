package fakelock_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

// kinds constructs each kind of lock on the name "x".
var kinds = map[string]func(c *redlock.Client) redlock.Locker{
	"mutex":           func(c *redlock.Client) redlock.Locker { return c.Mutex("x") },
	"fair mutex":      func(c *redlock.Client) redlock.Locker { return c.Mutex("x", redlock.WithFair(true)) },
	"group":           func(c *redlock.Client) redlock.Locker { return c.Group([]string{"a", "x", "y"}) },
	"semaphore":       func(c *redlock.Client) redlock.Locker { return c.Semaphore("x", 5) },
	"large semaphore": func(c *redlock.Client) redlock.Locker { return c.Semaphore("x", redlock.MaxPermits) },
	"reader":          func(c *redlock.Client) redlock.Locker { return c.RWMutex("x").Reader() },
	"writer":          func(c *redlock.Client) redlock.Locker { return c.RWMutex("x").Writer() },
}

func TestHold_BlocksUntilFree(t *testing.T) {
	for kind, lock := range kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			fake := fakelock.New(t)
			l := lock(fake.Client())
			fake.Hold("x")
			wantHeld(t, l)
			wantHeld(t, l)
			wantFree(t, fake.Client().Mutex("y"))
			fake.Free("x")
			wantFree(t, l)
		})
	}
}

// The error carries the same votes as contention on real masters.
func TestHold_ReturnsRealError(t *testing.T) {
	fake := fakelock.New(t, fakelock.WithNodes(5))
	fake.Hold("x")
	_, err := fake.Client().Group([]string{"a", "x"}).TryAcquire(t.Context())
	var e *redlock.Error
	if !errors.As(err, &e) || e.Op != "acquire" || e.Name != "a,x" || len(e.Votes) != 5 {
		t.Fatalf("error %#v", err)
	}
	for i, v := range e.Votes {
		if v.Node != fmt.Sprintf("Node(%d)", i) || v.Vote != redlock.VoteRefused || v.Name != "x" {
			t.Errorf("vote %+v", v)
		}
	}
	ran, err := redlock.TryDo(t.Context(), fake.Client().Mutex("x"), func(context.Context) error { return nil })
	if ran || err != nil {
		t.Errorf("TryDo of a name that is held: %v, %v", ran, err)
	}
}

// A hold outlasts its blockers' TTL and the loss of a master's data.
func TestHold_NeverExpires(t *testing.T) {
	for kind, lock := range kinds {
		t.Run(kind, func(t *testing.T) {
			if testing.Short() && kind != "mutex" {
				t.Skip("simulating minutes of waiting is too slow for -short")
			}
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				fake := fakelock.New(t)
				fake.Hold("x")
				start := time.Now()
				var waited time.Duration
				go func() {
					err := redlock.Do(t.Context(), lock(fake.Client()), func(context.Context) error {
						waited = time.Since(start)
						return nil
					})
					if err != nil {
						t.Error(err)
					}
				}()
				time.Sleep(90 * time.Second)
				fake.Node(0).Wipe()
				time.Sleep(90 * time.Second)
				synctest.Wait()
				if waited != 0 {
					t.Fatalf("got in after %v", waited)
				}
				fake.Free("x")
				time.Sleep(time.Second)
				synctest.Wait()
				if late := waited - 3*time.Minute; late < 0 || late > 20*time.Millisecond {
					t.Errorf("got in %v after it was free", late)
				}
			})
		})
	}
}

func TestHold_TakesOverAfterRelease(t *testing.T) {
	for kind, lock := range kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			fake := fakelock.New(t)
			l := lock(fake.Client())
			lease := tryAcquire(t, l)
			fake.Hold("x")
			wantHeld(t, l)
			if err := lease.Verify(t.Context()); err != nil {
				t.Errorf("the lease that was there: %v", err)
			}
			release(t, lease)
			wantHeld(t, l)
			fake.FreeAll()
			wantFree(t, l)
		})
	}
}

// forceReleaser is the part of a lock that an operator's tool uses.
type forceReleaser interface {
	Inspect(ctx context.Context) (*redlock.Status, error)
	ForceRelease(ctx context.Context, holder string) error
}

// forceReleaseAll removes every holder of l, which is one of kinds.
func forceReleaseAll(t *testing.T, c *redlock.Client, l redlock.Locker) {
	t.Helper()
	lock, ok := l.(forceReleaser)
	if !ok {
		lock = c.RWMutex("x")
	}
	status, err := lock.Inspect(t.Context())
	locktest.WantErr(t, err, nil)
	for _, holder := range status.Holders {
		locktest.WantErr(t, lock.ForceRelease(t.Context(), holder.ID), nil)
	}
}

func TestHold_BlocksAgainAfterForceRelease(t *testing.T) {
	kinds := maps.Clone(kinds) // a group's ForceRelease leaves a tombstone only for its first name
	kinds["group"] = func(c *redlock.Client) redlock.Locker { return c.Group([]string{"x", "z"}) }
	for kind, lock := range kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				fake := fakelock.New(t)
				l := lock(fake.Client())
				for range 2 {
					fake.Hold("x")
					wantHeld(t, l)
					forceReleaseAll(t, fake.Client(), l)
					fake.Hold("y") // restores no holder of x
					wantFree(t, l)
				}
				wantHeld(t, fake.Client().Mutex("y"))
			})
		})
	}
}

// While a reader holds the lock, Hold queues a writer, which Free must remove.
func TestFree_ReadmitsReaders(t *testing.T) {
	fake := fakelock.New(t)
	readers := fake.Client().RWMutex("x").Reader()
	first := tryAcquire(t, readers)
	fake.Hold("x")
	wantHeld(t, readers)
	fake.Free("x")
	wantFree(t, readers)
	release(t, first)
}

func TestFreeAll_FreesEveryName(t *testing.T) {
	fake := fakelock.New(t)
	names := []string{"a", "b", "c"}
	for _, name := range names {
		fake.Hold(name)
		wantHeld(t, fake.Client().Mutex(name))
	}
	fake.FreeAll()
	wantFree(t, fake.Client().Group(names))
}

func TestHold_Idempotent(t *testing.T) {
	if record(func(r *recorder) {
		fake := fakelock.New(r)
		fake.Free("x")
		fake.Hold("x")
		wantHeld(t, fake.Client().Mutex("x"))
		fake.Hold("x")
		fake.Free("x")
		wantFree(t, fake.Client().Mutex("x"))
		fake.Free("x")
		fake.Hold("")
		fake.FreeAll()
	}).Failed() {
		t.Error("it failed")
	}
}

func TestHold_SurvivesOutageWithAnyPrefix(t *testing.T) {
	for _, prefix := range []string{"", "lock", "shop:prod"} {
		fake := fakelock.New(t, fakelock.WithClientOptions(redlock.WithKeyPrefix(prefix)))
		for i := range 3 {
			fake.Node(i).Stop()
		}
		fake.Hold("x")
		if _, err := fake.Client().Mutex("x").TryAcquire(t.Context()); !errors.Is(err, redlock.ErrNoQuorum) {
			t.Errorf("during the outage: %v", err)
		}
		for i := range 3 {
			fake.Node(i).Start()
		}
		wantHeld(t, fake.Client().Mutex("x"))
		wantFree(t, fake.Client().Mutex("lock:x"))
		fake.Free("x")
		wantFree(t, fake.Client().Mutex("x"))
	}
}

func TestFree_WakesWaitersInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := fakelock.New(t)
		fake.Hold("x")
		var order []int // guarded by the lock
		for i := range 5 {
			go func() {
				_ = redlock.Do(t.Context(), fake.Client().Mutex("x", redlock.WithFair(true)), func(context.Context) error {
					order = append(order, i)
					return nil
				})
			}()
			time.Sleep(10 * time.Millisecond)
		}
		fake.Free("x")
		time.Sleep(time.Second)
		synctest.Wait()
		if !slices.Equal(order, []int{0, 1, 2, 3, 4}) {
			t.Errorf("order %v", order)
		}
	})
}

// A waiter that could not leave the queue blocks it until its heartbeat expires or the queue is reset.
func TestResetQueues_RemovesAbandonedWaiters(t *testing.T) {
	for kind, lock := range map[string]func(c *redlock.Client) redlock.Locker{
		"fair mutex": kinds["fair mutex"],
		"semaphore":  func(c *redlock.Client) redlock.Locker { return c.Semaphore("x", 1) },
		"writer":     kinds["writer"],
	} {
		for _, names := range [][]string{{"x"}, {}, {"y"}} {
			t.Run(fmt.Sprint(kind, names), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					fake := fakelock.New(t)
					l := lock(fake.Client())
					fake.Hold("x")
					ctx, cancel := context.WithCancel(t.Context())
					go func() { _, _ = l.Acquire(ctx) }()
					time.Sleep(100 * time.Millisecond)
					for i := range 3 {
						fake.Node(i).Stop()
					}
					cancel()
					fake.Free("x")
					synctest.Wait()
					for i := range 3 {
						fake.Node(i).Start()
					}
					fake.ResetQueues(names...)
					if slices.Equal(names, []string{"y"}) {
						wantHeld(t, l)
						time.Sleep(3 * time.Second)
					}
					wantFree(t, l)
				})
			})
		}
	}
}

func TestResetQueues_KeepsOrderOfLiveWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := fakelock.New(t)
		fake.Hold("x")
		var order []int // guarded by the lock
		for i := range 3 {
			go func() {
				_ = redlock.Do(t.Context(), fake.Client().Semaphore("x", 1), func(context.Context) error {
					order = append(order, i)
					return nil
				})
			}()
			time.Sleep(100 * time.Millisecond)
		}
		fake.ResetQueues()
		time.Sleep(time.Second)
		fake.Free("x")
		time.Sleep(time.Second)
		synctest.Wait()
		if !slices.Equal(order, []int{0, 1, 2}) {
			t.Errorf("order %v", order)
		}
	})
}

func TestFree_EndsMinHold(t *testing.T) {
	for name, free := range map[string]func(f *fakelock.Fake){
		"Free": func(f *fakelock.Fake) { f.Free("report") }, "FreeAll": (*fakelock.Fake).FreeAll,
	} {
		fake := fakelock.New(t)
		report := fake.Client().Mutex("report", redlock.WithMinHold(time.Minute))
		nothing := func(context.Context) error { return nil }
		for range 2 {
			if ran, err := redlock.TryDo(t.Context(), report, nothing); !ran {
				t.Errorf("%s: it did not run: %v", name, err)
			}
			if ran, err := redlock.TryDo(t.Context(), report, nothing); ran || err != nil {
				t.Errorf("%s: within its minimum hold: ran %v, %v", name, ran, err)
			}
			free(fake)
		}
	}
}

func TestHold_VisibleToInspect(t *testing.T) {
	for _, prefix := range []string{"lock", "", "a:b"} {
		fake := fakelock.New(t, fakelock.WithClientOptions(redlock.WithKeyPrefix(prefix)))
		c := fake.Client()
		for kind, inspect := range map[string]func(context.Context) (*redlock.Status, error){
			"mutex":     c.Mutex("mutex").Inspect,
			"group":     c.Group([]string{"a", "group"}).Inspect,
			"semaphore": c.Semaphore("semaphore", 2).Inspect,
			"rw":        c.RWMutex("rw").Inspect,
		} {
			fake.Hold(kind)
			for _, want := range []redlock.State{redlock.StateFull, redlock.StateFree} {
				if s, err := inspect(t.Context()); err != nil || s.State != want {
					t.Errorf("prefix %q, %s: Inspect = %+v, %v; want %s", prefix, kind, s, err, want)
				}
				fake.Free(kind)
			}
		}
	}
}

// Allocations measure the number of scripts, independent of machine speed.
func TestFreeAll_CostsNoMoreThanLocking(t *testing.T) {
	fake := fakelock.New(t)
	use := func() {
		fake.Hold("held")
		wantHeld(t, fake.Client().Mutex("held"))
		wantFree(t, fake.Client().Mutex("free"))
	}
	locking := testing.AllocsPerRun(5, use)
	both := testing.AllocsPerRun(5, func() { use(); fake.FreeAll() })
	if both > 2*locking {
		t.Errorf("%v allocations for locking, %v more for FreeAll", locking, both-locking)
	}
}

func TestList_IncludesHold(t *testing.T) {
	f := fakelock.New(t)
	wantNames := func(want ...string) {
		t.Helper()
		locks, err := f.Client().List(t.Context(), "order:?")
		var got []string
		for _, l := range locks {
			got = append(got, l.Name)
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("List = %q, %v; want %q", got, err, want)
		}
	}
	defer release(t, tryAcquire(t, f.Client().Semaphore("order:1", 2)))
	f.Hold("order:2")
	f.Hold("order:33")
	f.Node(0).Stop()
	wantNames("order:1", "order:2")
	f.Free("order:2")
	wantNames("order:1")
	wantFree(t, f.Client().Mutex("order:2"))
}

func TestHold_LogsUnusedName(t *testing.T) {
	r := record(func(r *recorder) {
		fake := fakelock.New(r)
		fake.Hold("a,b")
		fake.Hold("a")
		wantHeld(t, fake.Client().Group([]string{"b", "a"}))
	})
	const want = `fakelock: Hold("a,b"): nobody has asked for that name; the code has asked for ["a" "b"]`
	if r.Failed() || len(r.log) != 1 || r.log[0] != want {
		t.Errorf("failed: %v, log %q", r.Failed(), r.log)
	}
}

func TestHold_CopiesName(t *testing.T) {
	f := fakelock.New(t)
	name, overwrite := locktest.RequestString("seat")
	f.Hold(name)
	overwrite()
	if _, err := f.Client().Mutex("seat").TryAcquire(t.Context()); !errors.Is(err, redlock.ErrHeld) {
		t.Errorf("error %v, want %v", err, redlock.ErrHeld)
	}
}
