package redlock_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// The first master has missed the permit in slot 0, and so offers it before the free slot 1. The third is down.
func TestSemaphore_FindsPermitBehindVacantSlot(t *testing.T) {
	const permits = 40
	for seed := range 3 {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			c, bySlot := cl.Client(locktest.Seeded(seed)), make([]*redlock.Lease, permits)
			sem := c.Semaphore("a", permits)
			for range permits {
				l := locktest.Acquire(t, sem)
				bySlot[l.Permit()] = l
			}
			locktest.Release(t, bySlot[0])
			c.Links[0].Inject(locktest.Disconnect)
			locktest.Acquire(t, sem)
			time.Sleep(time.Second)
			c.Links[0].Inject(nil)
			cl.Nodes[2].Stop()
			locktest.Release(t, bySlot[1])

			caller := cl.Client(locktest.Seeded(seed))
			caller.Inject(locktest.Latency(20 * ms))
			locktest.WantTry(t, caller.Semaphore("a", permits), nil)
			time.Sleep(time.Second)
			locktest.Acquire(t, caller.Semaphore("a", permits, redlock.WithWait(time.Second)))
		})
	}
}

// Every release of "a" reserves it for a group, which cannot use it while "b" is held.
func TestTry_OutlastsUnusableReservation(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c, waiting := cl.Client(), cl.Client()
		c.Inject(locktest.Latency(ms))
		waiting.Inject(locktest.Latency(2 * ms))
		b := locktest.Acquire(t, c.Mutex("b"))
		var wg sync.WaitGroup
		defer wg.Wait()
		defer locktest.Release(t, b)
		wg.Go(func() { _ = redlock.Do(t.Context(), waiting.Group([]string{"a", "b"}), locktest.Noop) })
		time.Sleep(time.Second)
		for i := range 20 {
			ran, err := redlock.TryDo(t.Context(), c.Mutex("a"), func(context.Context) error {
				time.Sleep(300 * ms)
				return nil
			})
			if !ran || err != nil {
				t.Fatalf("call %d: ran: %v, error: %v", i, ran, err)
			}
		}
	})
}

// The holder has gone, and the vote stays split. The callers overlap, and each gives up after a few attempts.
func TestLocalQueue_ForgetsHolderInLastingSplit(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		c.Inject(locktest.Latency(5 * ms))
		l := locktest.Acquire(t, cl.Client().Mutex("a"))
		errs := make([]error, 60)
		var wg sync.WaitGroup
		for i := range errs {
			if i == 10 {
				locktest.Release(t, l)
				cl.Nodes[0].Set("lock:a", "crashed")
				cl.Nodes[2].Stop()
			}
			wg.Go(func() { _, errs[i] = c.Mutex("a", redlock.WithWait(50*ms)).Acquire(t.Context()) })
			time.Sleep(20 * ms)
		}
		wg.Wait()
		locktest.WantErr(t, errs[0], redlock.ErrHeld)
		locktest.WantErr(t, errs[len(errs)-1], redlock.ErrUndecided, locktest.Not(redlock.ErrHeld))
	})
}

// A cause of cancellation can be the error of another call, as with errgroup.
func TestErrHeld_IsOnlyAboutThisLock(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		locktest.Acquire(t, c.Mutex("held"))
		_, held := c.Mutex("held").TryAcquire(t.Context())
		locktest.WantErr(t, held, redlock.ErrHeld, locktest.Not(redlock.ErrUndecided))

		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(held)
		_, err := c.Mutex("free").Acquire(ctx)
		locktest.WantErr(t, err, context.Canceled, locktest.Not(redlock.ErrHeld))

		_, err = c.Mutex("free", redlock.WithFence(failingGuard{held})).Acquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNotFenced, locktest.Not(redlock.ErrHeld))
	})
}

type failingGuard struct{ err error }

func (g failingGuard) Check(context.Context, string, fencing.Token) error { return g.err }

// refusingLocker reports a holder as a Locker did before ErrHeld existed.
type refusingLocker struct{ redlock.Locker }

func (refusingLocker) TryAcquire(context.Context) (*redlock.Lease, error) {
	return nil, redlock.ErrNotAcquired
}

func TestTryDo_SkipsOnPlainErrNotAcquired(t *testing.T) {
	if ran, err := redlock.TryDo(t.Context(), refusingLocker{}, locktest.Noop); ran || err != nil {
		t.Errorf("ran: %v, error: %v", ran, err)
	}
}
