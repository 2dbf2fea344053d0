package cronlock_test

import (
	"context"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/redlock/cronlock"
)

// pausingLocker simulates a process pause right after each acquire.
type pausingLocker struct {
	redlock.Locker
	clock *locktest.FakeClock
}

func (l pausingLocker) Acquire(ctx context.Context) (*redlock.Lease, error) { return l.TryAcquire(ctx) }

func (l pausingLocker) TryAcquire(ctx context.Context) (*redlock.Lease, error) {
	defer l.clock.Advance(time.Minute)
	return l.Locker.TryAcquire(ctx)
}

func TestWrappers_SkipJobAfterExpiry(t *testing.T) {
	for _, wrapper := range []func(redlock.Locker, func(error)) func(cronJob) cronJob{
		cronlock.SkipIfHeld[cronJob], cronlock.DelayIfHeld[cronJob],
	} {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			clock := new(locktest.FakeClock)
			var reported error
			wrap := wrapper(pausingLocker{cl.ClientWithClock(clock).Mutex("a"), clock}, func(err error) { reported = err })
			wrap(jobFunc(func() { t.Error("the job has run without its lock") })).Run()
			locktest.WantErr(t, reported, redlock.ErrLeaseLost)
			cl.WantFree()
		})
	}
}
