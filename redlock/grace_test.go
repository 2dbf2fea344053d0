package redlock_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// runFresh is locktest.Run with masters that have just started.
func runFresh(t *testing.T, n int, f func(t *testing.T, cl *locktest.Cluster)) {
	t.Helper()
	locktest.Run(t, n, func(t *testing.T, cl *locktest.Cluster) {
		locktest.Wipe(cl.Nodes)
		f(t, cl)
	})
}

// wantFirstLockAfter checks how long a new client's first TryAcquire takes.
func wantFirstLockAfter(t *testing.T, cl *locktest.Cluster, want time.Duration, opts ...redlock.ClientOption) {
	t.Helper()
	began := time.Now()
	locktest.WantErr(t, locktest.TryUnrelated(t, cl.Client(opts...)), nil)
	if took := time.Since(began); took != want {
		t.Errorf("the first lock took %v, want %v", took, want)
	}
}

func TestGracePeriod_IsSharedByClients(t *testing.T) {
	runFresh(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		_, err := cl.Client().Health(t.Context())
		locktest.WantErr(t, err, nil)
		time.Sleep(300 * ms)
		wantFirstLockAfter(t, cl, 700*ms)
		wantFirstLockAfter(t, cl, 0)
		wantFirstLockAfter(t, cl, node.GracePeriod, redlock.WithKeyPrefix("other"))
	})
}

func TestGracePeriod_SparesOldServer(t *testing.T) {
	for uptime, want := range map[time.Duration]time.Duration{9 * time.Second: node.GracePeriod, 10 * time.Second: 0} {
		runFresh(t, 1, func(t *testing.T, cl *locktest.Cluster) {
			time.Sleep(uptime)
			wantFirstLockAfter(t, cl, want, redlock.WithFailoverLag(failoverLag))
		})
	}
}

// A server counts its uptime while it loads a file, and a promoted replica may have run for months.
func TestGracePeriod_FollowsEveryChangeOfProcess(t *testing.T) {
	for _, lag := range []time.Duration{0, failoverLag} {
		runFresh(t, 1, func(t *testing.T, cl *locktest.Cluster) {
			wantFirstLockAfter(t, cl, node.GracePeriod)
			restarts["with data"](cl.Nodes[0])
			time.Sleep(time.Minute)
			wantFirstLockAfter(t, cl, node.GracePeriod+lag, redlock.WithFailoverLag(lag))
		})
	}
}

// An empty server gets the address only after a readiness probe, so it is old when the rival reaches it first.
func TestGracePeriod_FollowsProcessThatClientKnew(t *testing.T) {
	runEachPair(t, func(t *testing.T, cl *locktest.Cluster, newLock, newRival locktest.Factory) {
		holder, rival := cl.Client(), cl.Client()
		l := locktest.Acquire(t, newLock(holder.Client, redlock.WithTTL(time.Hour)))
		locktest.WantTry(t, newRival(rival.Client), redlock.ErrHeld)
		holder.Inject(locktest.Disconnect)
		restartAll(cl, "empty")
		time.Sleep(time.Minute)
		time.AfterFunc(node.GracePeriod/2, func() { holder.Inject(nil) })
		locktest.WantTry(t, newRival(rival.Client), redlock.ErrHeld)
		locktest.WantErr(t, l.Verify(t.Context()), nil)
	})
}

// wantLockAfterReturn checks how long a lock takes if a client returns to the same old process, whose keys have changed.
func wantLockAfterReturn(t *testing.T, want time.Duration, change func(n *memnode.Node)) {
	t.Helper()
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		locktest.WantErr(t, locktest.TryUnrelated(t, c), nil)
		c.Inject(locktest.Disconnect)
		locktest.WantErr(t, locktest.TryUnrelated(t, c), redlock.ErrNoQuorum)
		time.Sleep(time.Minute)
		change(cl.Nodes[0])
		c.Inject(nil)
		if took := locktest.Elapsed(func() { locktest.WantErr(t, locktest.TryUnrelated(t, c), nil) }); took != want {
			t.Errorf("the lock took %v, want %v", took, want)
		}
	})
}

// The client finds the process that it knows, so only a flush can have removed the key.
func TestGracePeriod_SparesKnownProcess(t *testing.T) {
	wantLockAfterReturn(t, 0, (*memnode.Node).Wipe)
}

// The process has been a replica meanwhile, and so has the key of another master.
func TestGracePeriod_FollowsFailback(t *testing.T) {
	wantLockAfterReturn(t, node.GracePeriod, func(n *memnode.Node) { n.Set("{lock}:redlock:grace", "abc 0 0") })
}

func TestGracePeriod_StartsOverAfterClockStep(t *testing.T) {
	runFresh(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		wantFirstLockAfter(t, cl, node.GracePeriod)
		cl.Nodes[0].ClockStep(-time.Hour)
		wantFirstLockAfter(t, cl, node.GracePeriod)
		wantFirstLockAfter(t, cl, 0)
	})
}

// The second master restarts while the caller waits for the first.
func TestGracePeriod_IsAwaitedOnEachMaster(t *testing.T) {
	runFresh(t, 2, func(t *testing.T, cl *locktest.Cluster) {
		time.AfterFunc(500*ms, func() { locktest.RestartEmpty(cl.Nodes[1]) })
		wantFirstLockAfter(t, cl, 2*node.GracePeriod)
	})
}

func TestGracePeriod_EndsWaitOfCaller(t *testing.T) {
	runFresh(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		var log locktest.Log
		c := cl.Client(log.Option())
		_, err := c.Mutex("a", redlock.WithWait(100*ms)).Acquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrWaitExpired, locktest.Not(redlock.ErrNotAcquired))
		locktest.WantErr(t, err, node.ErrGracePeriod)
		if want := "wait about " + node.GracePeriod.String(); !strings.Contains(err.Error(), want) {
			t.Errorf("the error lacks %q: %v", want, err)
		}

		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(100*ms, cancel)
		_, err = c.Mutex("a").TryAcquire(ctx)
		locktest.WantErr(t, err, context.Canceled, locktest.Not(redlock.ErrNoQuorum))

		time.AfterFunc(100*ms, func() { _ = c.Close() })
		_, err = c.Mutex("a").TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrClosed)
		locktest.WantLines(t, log.Since(0))
	})
}

func TestGracePeriod_IsAwaitedByWaitReady(t *testing.T) {
	runFresh(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		c, began := cl.Client(), time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 100*ms)
		defer cancel()
		locktest.WantErr(t, c.WaitReady(ctx), context.DeadlineExceeded)
		locktest.WantErr(t, c.WaitReady(t.Context()), nil)
		if took := time.Since(began); took != node.GracePeriod {
			t.Errorf("ready after %v, want %v", took, node.GracePeriod)
		}
	})
}

// The detached lock may be about to expire.
func TestGracePeriod_DoesNotDelayResume(t *testing.T) {
	runFresh(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		handle, err := locktest.Acquire(t, cl.Client().Mutex("a")).Detach(t.Context())
		locktest.WantErr(t, err, nil)
		time.Sleep(ttl - node.GracePeriod/2)
		restarts["with data"](cl.Nodes[0])
		_, err = cl.Client().Mutex("a").Resume(t.Context(), handle)
		locktest.WantErr(t, err, nil)
	})
}
