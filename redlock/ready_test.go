package redlock_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

func TestWaitReady_OutlastsQuarantine(t *testing.T) {
	for masters := 1; masters <= 5; masters++ {
		locktest.RunWithDefaultMaxTTL(t, masters, func(t *testing.T, cl *locktest.Cluster) {
			first := cl.Client(redlock.WithRestartGuard(true))
			locktest.WantErr(t, first.WaitReady(t.Context()), nil)
			locktest.WantElapsed(t, 0, func() { locktest.WantErr(t, first.WaitReady(t.Context()), nil) })
			locktest.WantErr(t, first.Close(), nil)
			locktest.Wipe(cl.Nodes[:(masters+1)/2]) // the others are no majority
			time.Sleep(time.Hour)

			job := cl.Client(redlock.WithRestartGuard(true))
			if took := locktest.Elapsed(func() { locktest.WantErr(t, job.WaitReady(t.Context()), nil) }); took > 62*time.Second {
				t.Errorf("%d masters: ready after %v", masters, took)
			}
			locktest.WantTry(t, job.Mutex("nightly"), nil)
		})
	}
}

func TestWaitReady_Stops(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		stopMajority(cl)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var err error
		locktest.WantElapsed(t, time.Minute, func() { err = c.WaitReady(ctx) })
		locktest.WantErr(t, err, context.DeadlineExceeded)
		locktest.WantErr(t, err, redlock.ErrNoQuorum)
		locktest.WantErr(t, c.WaitReady(ctx), context.DeadlineExceeded, redlock.ErrNoQuorum)

		time.AfterFunc(time.Minute, func() { _ = c.Close() })
		locktest.WantErr(t, c.WaitReady(t.Context()), redlock.ErrClosed)
		locktest.WantErr(t, new(redlock.Client).WaitReady(t.Context()), redlock.ErrInvalid)
	})
}

func TestWaitReady_GivesUpOnWrongPassword(t *testing.T) {
	t.Parallel()
	c := locktest.OpenURLs(t, urlsAs("nobody:wrong", redistest.Start(t, 1)))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := c.WaitReady(ctx)
	locktest.WantErr(t, err, redlock.ErrNoQuorum, context.DeadlineExceeded)
	if !strings.Contains(err.Error(), "WRONGPASS") {
		t.Error(err)
	}
}
