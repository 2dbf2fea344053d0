package redlock_test

import (
	"context"
	"fmt"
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
		locktest.WantErr(t, c.WaitReady(ctx), context.DeadlineExceeded, locktest.Not(redlock.ErrNoQuorum))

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
	locktest.WantErr(t, err, redlock.ErrNoQuorum, locktest.Not(context.DeadlineExceeded))
	if !strings.Contains(err.Error(), "WRONGPASS") {
		t.Error(err)
	}
}

func TestWaitReady_GivesUpWithoutPermission(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	for _, tt := range []struct {
		rule             string
		masters, denying int
		guard            bool
		want             error
	}{
		{"-@write", 1, 1, false, redlock.ErrNoQuorum},
		{"-exists", 2, 1, false, redlock.ErrNoQuorum},
		{"-set", 3, 2, true, redlock.ErrNoQuorum},
		{"-set", 3, 1, false, nil},
		{"-zcard", 1, 1, true, redlock.ErrNoQuorum}, // it can start a quarantine, but not end it
		{"-zcard", 3, 3, true, redlock.ErrNoQuorum},
	} {
		t.Run(fmt.Sprintf("%s on %d of %d", tt.rule, tt.denying, tt.masters), func(t *testing.T) {
			for i, s := range servers {
				s.DB.FlushAll(t.Context())
				s.ACL(t, "job on >p allkeys allchannels +@all")
				if i < tt.denying {
					s.ACL(t, "job "+tt.rule)
				}
			}
			c := locktest.OpenURLs(t, urlsAs("job:p", servers[:tt.masters]), redlock.WithRestartGuard(tt.guard))
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			locktest.WantErr(t, c.WaitReady(ctx), tt.want, locktest.Not(context.DeadlineExceeded))
		})
	}
}

// These refusals can end without a change to the client's user.
func TestWaitReady_WaitsForWrites(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 2)
	full := locktest.Open(t, servers[:1])
	servers[0].DB.ConfigSet(t.Context(), "maxmemory", "1")
	proven := locktest.Open(t, servers[1:])
	locktest.WantErr(t, redlock.Do(t.Context(), proven.Mutex("a"), locktest.Noop), nil)
	servers[1].ACL(t, "default -set")
	for _, c := range []*redlock.Client{full, proven} {
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		locktest.WantErr(t, c.WaitReady(ctx), context.DeadlineExceeded)
		cancel()
	}
}
