package redlock_test

import (
	"context"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

func TestDo_LossNeverMatchesCanceled(t *testing.T) {
	locktest.RunMainKinds(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		c := cl.Client()
		for _, lastStep := range []func(context.Context, *redlock.Lease) error{
			func(ctx context.Context, l *redlock.Lease) error { return l.Verify(ctx) },
			func(ctx context.Context, l *redlock.Lease) error { return l.Extend(ctx, ttl) },
			func(ctx context.Context, _ *redlock.Lease) error {
				return redlock.Do(ctx, c.Mutex("inner"), locktest.Noop)
			},
		} {
			err := redlock.Do(t.Context(), newLock(c.Client, redlock.WithMaxHold(time.Second)), func(ctx context.Context) error {
				lease, _ := redlock.FromContext(ctx)
				<-ctx.Done()
				return lastStep(ctx, lease)
			})
			locktest.WantErr(t, err, redlock.ErrLeaseLost, locktest.Not(context.Canceled))
		}
	})
}

func TestRelease_LogsLossThatItFinds(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		var log locktest.Log
		c := cl.Client(log.Option())
		lost := locktest.Acquire(t, c.Mutex("lost"))
		locktest.Acquire(t, c.Mutex("kept"))
		locktest.DeleteLocks(t, cl.Nodes, lost)
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(lost.Release(ctx))
		locktest.WantErr(t, c.Shutdown(ctx), nil) // its cause says nothing about the other lease
		locktest.WantLines(t, log.Since(0), `level=WARN msg="redlock: lease lost" name=lost `+
			`reason="the release found that most masters no longer had it (n1: refused, not held)"`)
	})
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
