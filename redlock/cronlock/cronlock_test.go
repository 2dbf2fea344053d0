package cronlock_test

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/witness"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/redlock/cronlock"
	"github.com/redquorum/locks/testing/fakelock"
)

// Copies of gocron's interfaces. The integration module tests against the library itself.
type (
	gocronLocker interface {
		Lock(ctx context.Context, key string) (gocronLock, error)
	}
	gocronLock interface {
		Unlock(ctx context.Context) error
	}
)

// Copies of robfig/cron's types.
type (
	cronJob     interface{ Run() }
	cronWrapper func(cronJob) cronJob
	jobFunc     func()
)

func (f jobFunc) Run() { f() }

func TestLocker_RunsJobOnOneHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fakelock.New(t)
		var here gocronLocker = cronlock.NewLocker[gocronLock](f.Client(), redlock.WithMinHold(time.Minute))
		var there gocronLocker = cronlock.NewLocker[gocronLock](f.Client())
		lock, err := here.Lock(t.Context(), "report")
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Second) // longer than the TTL
		if _, err := there.Lock(t.Context(), "report"); !errors.Is(err, redlock.ErrNotAcquired) {
			t.Errorf("on another host: %v", err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := lock.Unlock(ctx); err != nil {
			t.Errorf("with the context of a job that was canceled: %v", err)
		}
		if _, err := there.Lock(t.Context(), "report"); !errors.Is(err, redlock.ErrNotAcquired) {
			t.Errorf("on a host whose clock is behind: %v", err)
		}
		time.Sleep(time.Minute)
		next, err := there.Lock(t.Context(), "report")
		if err != nil {
			t.Fatal(err)
		}
		if err := next.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestLocker_Waits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fakelock.New(t)
		l := cronlock.NewLocker[gocronLock](f.Client())
		l.Wait = true
		f.Hold("report")
		time.AfterFunc(time.Minute, func() { f.Free("report") })
		lock, err := l.Lock(t.Context(), "report")
		if err != nil {
			t.Fatal(err)
		}
		if err := lock.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestLocker_ShutdownWaitsForJob(t *testing.T) {
	for _, masters := range []int{1, 3} {
		locktest.Run(t, masters, func(t *testing.T, cl *locktest.Cluster) {
			client, rival := cl.Client().Client, cl.Client().Mutex("report")
			lock, err := cronlock.NewLocker[gocronLock](client).Lock(t.Context(), "report")
			locktest.WantErr(t, err, nil)
			shutdown := make(chan error, 1)
			go func() { shutdown <- client.Shutdown(t.Context()) }()
			time.Sleep(time.Minute) // longer than the TTL
			locktest.WantTry(t, rival, redlock.ErrHeld)
			if len(shutdown) > 0 {
				t.Error("Shutdown has returned during the job")
			}
			locktest.WantErr(t, lock.Unlock(t.Context()), nil)
			locktest.WantErr(t, <-shutdown, nil)
			locktest.WantTry(t, rival, nil)
		})
	}
}

func TestLocker_ShutdownWaitsForRelease(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		client := cl.Client(bridge.Redlock.WithCallHook(func(_ context.Context, call witness.Call) func(*redlock.Lease, error) {
			if call.Method == "Release" {
				time.Sleep(time.Second) // enough for Shutdown to close the client, if it no longer waits
			}
			return func(*redlock.Lease, error) {}
		})).Client
		lock, err := cronlock.NewLocker[gocronLock](client).Lock(t.Context(), "report")
		locktest.WantErr(t, err, nil)
		shutdown := make(chan error, 1)
		go func() { shutdown <- client.Shutdown(t.Context()) }()
		synctest.Wait()
		locktest.WantErr(t, lock.Unlock(t.Context()), nil)
		locktest.WantErr(t, <-shutdown, nil)
		cl.WantFree()
	})
}

func TestLocker_ShutdownLeavesLockOfLateJobToExpire(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		const ttl = 10 * time.Second
		client, rival := cl.Client().Client, cl.Client().Mutex("report")
		locker := cronlock.NewLocker[gocronLock](client, redlock.WithTTL(ttl), redlock.WithMinHold(time.Minute))
		lock, err := locker.Lock(t.Context(), "report")
		locktest.WantErr(t, err, nil)
		if err := client.Close(); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), `"report"`) {
			t.Errorf("got %v, want a timeout that names the lock", err)
		}
		locktest.WantTry(t, rival, redlock.ErrHeld)
		time.Sleep(ttl)
		locktest.WantTry(t, rival, nil)
		locktest.WantErr(t, lock.Unlock(t.Context()), redlock.ErrClosed)
	})
}

func TestLocker_SkipsJobIfShutdownFollowsAcquire(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var client *redlock.Client
		client = cl.Client(bridge.Redlock.WithCallHook(func(context.Context, witness.Call) func(*redlock.Lease, error) {
			return func(*redlock.Lease, error) { locktest.WantErr(t, client.Close(), nil) }
		})).Client
		_, err := cronlock.NewLocker[gocronLock](client).Lock(t.Context(), "report")
		locktest.WantErr(t, err, redlock.ErrClosed)
		cl.WantFree()
	})
}

func TestLocker_ShutdownIgnoresFinishedJob(t *testing.T) {
	for _, result := range []error{nil, redlock.ErrLeaseLost} {
		synctest.Test(t, func(t *testing.T) {
			f := fakelock.New(t)
			lock, err := cronlock.NewLocker[gocronLock](f.Client()).Lock(t.Context(), "report")
			locktest.WantErr(t, err, nil)
			if result != nil {
				f.Lose("report")
			}
			locktest.WantErr(t, lock.Unlock(t.Context()), result)
			locktest.WantErr(t, lock.Unlock(t.Context()), cmp.Or(result, redlock.ErrReleased))
			locktest.WantErr(t, f.Client().Close(), nil)
		})
	}
}

func TestLocker_RejectsWrongTypeArgument(t *testing.T) {
	if lock, err := cronlock.NewLocker[*concreteLock](fakelock.New(t).Client()).Lock(t.Context(), "report"); err == nil {
		t.Errorf("%v", lock)
	}
}

// concreteLock satisfies Locker's constraint but is not an interface.
type concreteLock struct{}

func (*concreteLock) Unlock(context.Context) error { return nil }

func TestJobWrapper_SkipsOrDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fakelock.New(t)
		var runs atomic.Int32
		var reported error
		report := func(err error) { reported = err }
		job := jobFunc(func() {
			runs.Add(1)
			time.Sleep(time.Minute)
		})
		var skip cronWrapper = cronlock.SkipIfHeld[cronJob](f.Client().Mutex("report"), report)
		var delay cronWrapper = cronlock.DelayIfHeld[cronJob](f.Client().Mutex("report"), report)
		go skip(job).Run()
		synctest.Wait()
		skip(job).Run()
		if runs.Load() != 1 || reported != nil {
			t.Errorf("%d runs, %v", runs.Load(), reported)
		}
		delay(job).Run()
		if runs.Load() != 2 || reported != nil {
			t.Errorf("%d runs, %v", runs.Load(), reported)
		}
		f.Node(0).Stop()
		f.Node(1).Stop()
		skip(job).Run()
		if runs.Load() != 2 || !errors.Is(reported, redlock.ErrNoQuorum) {
			t.Errorf("%d runs in an outage, %v", runs.Load(), reported)
		}
		cronlock.SkipIfHeld[cronJob](f.Client().Mutex("report"), nil)(job).Run() // a nil report must not panic
	})
}
