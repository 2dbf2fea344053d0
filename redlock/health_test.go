package redlock_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

func TestHealth_ReportsEachMaster(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		cl.Nodes[0].Delay(10 * time.Millisecond)
		cl.Nodes[1].ClockStep(time.Hour)
		all, err := c.Health(t.Context())
		locktest.WantErr(t, err, nil)
		if h := all[0]; h.Node != "n1" || h.Latency != 10*time.Millisecond || h.Skew != 0 || h.Role != "master" ||
			h.ID == "" || h.ID == all[1].ID {
			t.Errorf("%+v", h)
		}
		if h := all[1]; h.Latency != 0 || h.Skew != time.Hour {
			t.Errorf("%+v", h)
		}
		cl.WantLocks(0)
	})
}

func TestHealth_ReportsQuorum(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		cl.Nodes[0].Stop()
		all, err := c.Health(t.Context())
		locktest.WantErr(t, err, nil)
		if all[0].Err == nil || all[1].Err != nil {
			t.Errorf("%+v", all)
		}
		cl.Nodes[1].Freeze()
		locktest.WantElapsed(t, 2*locktest.NodeTimeout, func() { _, err = c.Health(t.Context()) })
		locktest.WantErr(t, err, redlock.ErrNoQuorum)
		if want := "2 of 3 masters are needed (n1: unknown, connection refused; n2: unknown, no answer"; !strings.Contains(err.Error(), want) {
			t.Errorf("%v does not contain %q", err, want)
		}
		cl.Nodes[1].Thaw()
		_, err = c.Health(t.Context())
		locktest.WantErr(t, err, nil)
	})
}

// Masters that restarted empty reply, but cannot grant locks yet.
func TestHealth_QuarantinedMastersDoNotCount(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		cl.Options = locktest.MaxTTL(time.Minute)
		c := cl.Client()
		locktest.Release(t, locktest.Acquire(t, c.Mutex("a")))
		for _, n := range cl.Majority() {
			n.Wipe()
		}
		_, err := c.Mutex("a").TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNoQuorum)
		time.Sleep(time.Second)
		all, err := c.Health(t.Context())
		locktest.WantErr(t, err, redlock.ErrNoQuorum)
		if want := "n1: quarantined for another 59s"; !strings.Contains(err.Error(), want) {
			t.Errorf("%v does not contain %q", err, want)
		}
		if all[0].Silent != 59*time.Second || all[2].Silent != 0 {
			t.Errorf("%+v", all)
		}
		time.Sleep(time.Minute)
		_, err = c.Health(t.Context())
		locktest.WantErr(t, err, nil)
	})
}

// Quarantines do not apply to a client without the guard, whatever its WithMaxTTL.
func TestHealth_AgreesWithLocksWithoutGuard(t *testing.T) {
	for _, tt := range []struct {
		masters    int
		off        []redlock.ClientOption
		wantSilent time.Duration
	}{
		{1, nil, 0},
		{2, nil, 0},
		{1, []redlock.ClientOption{redlock.WithRestartGuard(false)}, time.Minute},
		{3, []redlock.ClientOption{redlock.WithRestartGuard(false)}, time.Minute},
	} {
		locktest.RunWithDefaultMaxTTL(t, tt.masters, func(t *testing.T, cl *locktest.Cluster) {
			cl.Options = append(locktest.MaxTTL(time.Minute), tt.off...)
			c := cl.Client()
			locktest.Wipe(cl.Nodes[:max(1, tt.masters-1)])
			locktest.WantErr(t, locktest.TryUnrelated(t, c), nil)
			all, err := c.Health(t.Context())
			locktest.WantErr(t, err, nil)
			if all[0].Silent != tt.wantSilent {
				t.Errorf("%d masters: Silent is %v, want %v", tt.masters, all[0].Silent, tt.wantSilent)
			}
		})
	}
}

func TestHealth_UnusableClient(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := c.Health(ctx)
		locktest.WantErr(t, err, context.Canceled)
		locktest.WantErr(t, c.Close(), nil)
		_, err = c.Health(t.Context())
		locktest.WantErr(t, err, redlock.ErrClosed)
		_, err = new(redlock.Client).Health(t.Context())
		locktest.WantErr(t, err, redlock.ErrInvalid)
	})
}

// A client that has only called Health must not mistake wiped masters for new ones.
func TestHealth_RemembersKnownMasters(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		cl.Options = locktest.MaxTTL(time.Minute)
		l := locktest.Acquire(t, cl.Client().Mutex("a"))
		probe := cl.Client()
		_, err := probe.Health(t.Context())
		locktest.WantErr(t, err, nil)
		for _, n := range cl.Nodes {
			n.Wipe()
		}
		_, err = probe.Mutex("a").TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNoQuorum)
		_, err = probe.Health(t.Context())
		locktest.WantErr(t, err, redlock.ErrNoQuorum)
		locktest.WantHeld(t, l, locktest.Validity(time.Minute))
	})
}

func TestHealth_MasterMustAcceptWrites(t *testing.T) {
	t.Parallel()
	for reply, refuse := range map[string]func(ctx context.Context, db *redis.Client){
		"OOM":        func(ctx context.Context, db *redis.Client) { db.ConfigSet(ctx, "maxmemory", "1") },
		"NOREPLICAS": func(ctx context.Context, db *redis.Client) { db.ConfigSet(ctx, "min-replicas-to-write", "1") },
		"MISCONF": func(ctx context.Context, db *redis.Client) {
			_ = os.Mkdir(filepath.Join(db.ConfigGet(ctx, "dir").Val()["dir"], "dump.rdb"), 0o700) // so that saving fails
			db.ConfigSet(ctx, "save", "3600 1")
			db.BgSave(ctx)
		},
	} {
		t.Run(reply, func(t *testing.T) {
			t.Parallel()
			servers := redistest.Start(t, 1)
			c, db := locktest.Open(t, servers), servers[0].DB
			refuse(t.Context(), db)
			redistest.Eventually(t, "writes are refused", func() bool { return db.Set(t.Context(), "x", 1, 0).Err() != nil })
			_, lockErr := c.Mutex("a").TryAcquire(t.Context())
			all, err := c.Health(t.Context())
			if lockErr == nil && reply == "NOREPLICAS" { // Redis 6 does not apply the setting to scripts
				locktest.WantErr(t, err, nil)
				return
			}
			locktest.WantErr(t, err, redlock.ErrNoQuorum)
			if all[0].Votes() || !strings.Contains(err.Error(), reply) {
				t.Errorf("%v: %+v", err, all)
			}
		})
	}
}

func TestHealth_UserMustBeAbleToLock(t *testing.T) {
	t.Parallel()
	for _, rule := range []string{"-set", "-exists"} {
		t.Run(rule, func(t *testing.T) {
			t.Parallel()
			servers := redistest.Start(t, 1)
			locktest.WantErr(t, servers[0].DB.Do(t.Context(), "ACL", "SETUSER", "default", rule).Err(), nil)
			c := locktest.Open(t, servers)
			_, err := c.Mutex("a").TryAcquire(t.Context())
			locktest.WantErr(t, err, redlock.ErrNoQuorum)
			_, err = c.Health(t.Context())
			locktest.WantErr(t, err, redlock.ErrNoQuorum)
		})
	}
}

// A write would prolong a quarantine, because the master could no longer tell a restart from a flush.
func TestHealth_ChangesNothingWithoutGuard(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	c := locktest.OpenURLs(t, []string{s.Addr}, redlock.WithRestartGuard(false))
	changes := func() string {
		return s.DB.InfoMap(t.Context(), "persistence").Item("Persistence", "rdb_changes_since_last_save")
	}
	for range 2 {
		before := changes()
		_, err := c.Health(t.Context())
		locktest.WantErr(t, err, nil)
		if after := changes(); after != before {
			t.Errorf("%s changes before Health, and %s after", before, after)
		}
		s.DB.Set(t.Context(), node.NewRestartGuard("lock", 0, 0).DetectedAt, 1, 0)
	}
}

// A readiness probe may come before the first lock.
func TestHealth_NewMastersAreHealthy(t *testing.T) {
	t.Parallel()
	all, err := locktest.Open(t, redistest.Start(t, 3)).Health(t.Context())
	locktest.WantErr(t, err, nil)
	if all[0].Silent != 0 {
		t.Errorf("%+v", all)
	}
}

func TestHealth_NewMastersVoteOnlyOnceResolved(t *testing.T) {
	locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		for _, n := range cl.Nodes {
			n.Wipe()
		}
		blocked := cl.Client()
		blocked.Inject(locktest.Only(node.Check, locktest.Disconnect))
		_, err := blocked.Health(t.Context())
		locktest.WantErr(t, err, redlock.ErrNoQuorum)

		distant := cl.Client()
		distant.Inject(locktest.Latency(locktest.NodeTimeout * 9 / 10))
		_, err = distant.Health(t.Context())
		locktest.WantErr(t, err, nil)
	})
}

// A replica refuses writes too, but its role says more than that error.
func TestHealth_DescribesReplica(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 1, "--replicaof", "127.0.0.1", redistest.FreePort(t))
	all, err := locktest.Open(t, servers).Health(t.Context())
	locktest.WantErr(t, err, redlock.ErrNoQuorum)
	if h := all[0]; h.Err != nil || h.Role != "slave" || h.Votes() {
		t.Errorf("got %+v, want a replica without an error", h)
	}
}
