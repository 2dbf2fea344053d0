package redlock_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// Two of three nodes grant the lock, and one of them loses it. Without the guard, it would grant the lock again.
func TestRestartGuard_PreventsDoubleGrant(t *testing.T) {
	for how, lose := range locktest.DataLosses {
		for kind, pair := range locktest.ConflictingPairs() {
			t.Run(how+", "+kind, func(t *testing.T) {
				locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
					l := cl.AcquireBareQuorum(pair[0])
					lose(cl.Nodes[1])
					c := cl.Client()
					_, err := pair[1](c.Client, redlock.WithWait(l.Validity())).Acquire(t.Context())
					locktest.WantErr(t, err, redlock.ErrWaitExpired)
					if d := locktest.Elapsed(func() { locktest.Release(t, locktest.Acquire(t, pair[1](c.Client))) }); d > time.Minute {
						t.Errorf("took %v although every lost lease has expired", d)
					}
				})
				locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) { // control: the guard is off
					l := cl.AcquireBareQuorum(pair[0])
					lose(cl.Nodes[1])
					locktest.WantElapsed(t, 0, func() {
						locktest.Acquire(t, pair[1](cl.Client(redlock.WithRestartGuard(false)).Client))
					})
					locktest.WantHeld(t, l, locktest.Validity(ttl))
				})
			})
		}
	}
}

func TestRestartGuard_Defaults(t *testing.T) {
	for _, test := range []struct {
		nodes int
		opts  []redlock.ClientOption
		on    bool
	}{
		{1, nil, false},
		{2, nil, false},
		{3, nil, true},
		{5, nil, true},
		{2, []redlock.ClientOption{redlock.WithRestartGuard(true)}, true},
		{3, []redlock.ClientOption{redlock.WithRestartGuard(false)}, false},
	} {
		locktest.RunWithDefaultMaxTTL(t, test.nodes, func(t *testing.T, cl *locktest.Cluster) {
			c := cl.Client(test.opts...)
			locktest.Release(t, locktest.Acquire(t, c.Mutex("a")))
			if on := c.Sent(node.Acquire)[0].Op.Guard.Enabled(); on != test.on {
				t.Errorf("%d nodes, %d options: enabled = %v", test.nodes, len(test.opts), on)
			}
		})
	}
}

// The rival has never seen the master vote, so the empty master looks to it like a first deployment. With a second
// master it would also learn nothing from that one, which the holder does not use.
func TestRestartGuard_ProtectsOneMaster(t *testing.T) {
	const maxTTL = 2 * ttl
	opts := []redlock.ClientOption{redlock.WithRestartGuard(true), redlock.WithMaxTTL(maxTTL)}
	for how, lose := range locktest.DataLosses {
		for kind, pair := range locktest.ConflictingPairs() {
			for _, masters := range []int{1, 2} {
				t.Run(fmt.Sprintf("%s, %s, the rival has %d", how, kind, masters), func(t *testing.T) {
					locktest.Run(t, masters, func(t *testing.T, cl *locktest.Cluster) {
						one := &locktest.Cluster{T: t, Nodes: cl.Nodes[:1]}
						l := locktest.Acquire(t, pair[0](one.Client(opts...).Client, redlock.WithTTL(maxTTL)))
						lose(cl.Nodes[0])
						rival := pair[1](cl.Client(opts...).Client, redlock.WithRetry(redlock.RetryPolicy{MaxDelay: 300 * ms}))
						if d := locktest.Elapsed(func() { locktest.Acquire(t, rival) }); l.Validity() > 0 || d > maxTTL+3*time.Second {
							t.Errorf("granted after %v; the first lease is valid for %v", d, l.Validity())
						}
					})
				})
			}
		}
	}
}

func TestRestartGuard_EndpointThatChecksSlots(t *testing.T) {
	t.Parallel()
	endpoint, _ := redistest.StartCluster(t, 1)
	servers := append(redistest.Start(t, 2), endpoint...)

	t.Run("stays on with a hash tag in the prefix", func(t *testing.T) {
		c := locktest.Open(t, servers, redlock.WithKeyPrefix("{app}"))
		locktest.Release(t, locktest.Acquire(t, c.Mutex("a")))
		endpoint[0].DB.Del(t.Context(), node.RecordKey("{app}"))
		if masters, _ := c.Health(t.Context()); masters[2].Slotted || masters[2].Silent == 0 {
			t.Errorf("got %+v, want a quarantine", masters[2])
		}
	})
	t.Run("first attempt succeeds", func(t *testing.T) {
		_, err := locktest.Open(t, servers).Mutex("first").TryAcquire(t.Context())
		locktest.WantErr(t, err, nil)
	})
	t.Run("turns off", func(t *testing.T) {
		servers[0].Kill() // every quorum needs the endpoint
		var log locktest.Log
		c := locktest.Open(t, servers, log.Option(), redlock.WithWait(30*time.Second))
		for _, l := range []redlock.Locker{
			c.Mutex("a"), c.Mutex("long", redlock.WithTTL(time.Hour)), c.Semaphore("b", 2), c.RWMutex("c").Writer(),
			c.Group([]string{"{d}1", "{d}2"}),
		} {
			lease := locktest.Acquire(t, l)
			locktest.WantErr(t, lease.Extend(t.Context(), time.Minute), nil)
			locktest.Release(t, lease)
		}
		awaitLogLine(t, &log, "restart guard is off, because a master is or may be a cluster")
		servers[1].DB.FlushAll(t.Context())
		if masters, err := c.Health(t.Context()); err != nil || masters[1].Slotted || !masters[2].Slotted {
			t.Errorf("Health: %+v, %v", masters, err)
		}
	})
	t.Run("group needs a hash tag", func(t *testing.T) {
		wantAcquireError(t, locktest.Open(t, endpoint).Group([]string{"x", "y"}), "common hash tag")
	})
}

func TestRestartGuard_LogsWhyServerIsUnidentified(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	var log locktest.Log
	c := newWrapped(t, servers, func(c net.Conn) net.Conn { return anonymousConn{c} }, log.Option())
	locktest.Release(t, locktest.Acquire(t, c.Mutex("a")))
	awaitLogLine(t, &log, "does not report a run_id")

	for _, s := range servers {
		s.ACL(t, "default -info")
	}
	locktest.Release(t, locktest.Acquire(t, locktest.Open(t, servers, log.Option()).Mutex("b")))
	awaitLogLine(t, &log, "no right to use INFO")
}

// The replica is promoted before the lease has been replicated.
func TestRestartGuard_CoversLaggingPromotedReplica(t *testing.T) {
	t.Parallel()
	for _, guarded := range []bool{true, false} {
		t.Run(strconv.FormatBool(guarded), func(t *testing.T) {
			t.Parallel()
			ttl := 2 * time.Second // competitors fail for this long
			if !guarded {
				ttl = time.Minute // a competitor succeeds much earlier
			}
			servers := redistest.Start(t, 4, "--repl-diskless-sync-delay", "0")
			masters, replica := servers[:3], servers[3]
			var second atomic.Pointer[redistest.Server] // the server behind the second address
			second.Store(masters[1])
			open := func() *redlock.Client {
				var clients []*redis.Client
				for i, m := range masters {
					opt := &redis.Options{Addr: m.Addr}
					if i == 1 {
						opt.Dialer = func(ctx context.Context, network, _ string) (net.Conn, error) {
							return (&net.Dialer{}).DialContext(ctx, network, second.Load().Addr)
						}
					}
					clients = append(clients, redis.NewClient(opt))
				}
				c, err := redlock.New(clients, redlock.WithRestartGuard(guarded), redlock.WithTTL(ttl),
					redlock.WithMaxTTL(ttl), redlock.WithNodeTimeout(min(locktest.RedisTimeout, ttl/2)))
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() {
					_ = c.Close()
					for _, client := range clients {
						_ = client.Close()
					}
				})
				return c
			}
			c, rival := open(), open()
			locktest.WarmUp(t, c, masters)
			_ = locktest.Acquire(t, rival.Mutex("warm")).Release(t.Context())
			host, port, _ := net.SplitHostPort(masters[1].Addr)
			replica.DB.ReplicaOf(t.Context(), host, port)
			redistest.Eventually(t, "the replica is in sync", func() bool {
				return strings.Contains(replica.DB.Info(t.Context(), "replication").Val(), "master_link_status:up")
			})
			replica.DB.ReplicaOf(t.Context(), "NO", "ONE")

			l := locktest.AcquireOnAll(t, c.Mutex("a"), masters)
			masters[2].DB.Del(t.Context(), "lock:a")
			second.Store(replica)
			masters[1].Kill()
			var beside *redlock.Lease
			for beside == nil && l.Validity() > 0 {
				beside, _ = rival.Mutex("a").TryAcquire(t.Context())
				time.Sleep(time.Millisecond)
			}
			if twice := l.Validity() > 0; twice == guarded {
				t.Errorf("guard = %v, granted twice = %v", guarded, twice)
			}
			_ = locktest.Acquire(t, rival.Mutex("b")).Release(t.Context())
		})
	}
}

func TestRestartGuard_OffWithoutInfoPermission(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	urls := redistest.URLs(servers)
	for i, s := range servers {
		s.ACL(t, "poor on >p ~* &* +@all -info")
		urls[i] = "redis://poor:p@" + s.Addr
	}
	var log locktest.Log
	c := locktest.OpenURLs(t, urls, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
	for range 3 {
		l, err := c.Mutex("a").TryAcquire(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		locktest.WantErr(t, l.Extend(t.Context(), 20*time.Second), nil)
		locktest.Release(t, l)
	}
	redistest.Eventually(t, "the warning is logged", func() bool {
		return strings.Count(log.String(), "the restart guard is off") == 1
	})
}

// A mutex needs fewer commands than the check of a new connection, so an incomplete ACL can go unnoticed.
func TestRestartGuard_DetectsRestartWithIncompleteACL(t *testing.T) {
	t.Parallel()
	servers := append(redistest.Start(t, 1, "--dir", t.TempDir()), redistest.Start(t, 1)...)
	s, opts := servers[0], append(locktest.MaxTTL(time.Hour), redlock.WithRestartGuard(true))
	first := locktest.Open(t, servers, opts...)
	locktest.AcquireOnAll(t, first.Mutex("b"), servers) // makes the quarantine last an hour
	locktest.WantErr(t, first.Close(), nil)
	locktest.WantErr(t, s.DB.Save(t.Context()).Err(), nil)
	s.Kill()
	s.Restart()
	s.WaitUp()
	s.ACL(t, "default -zremrangebyscore")
	_, err := locktest.Open(t, servers, opts...).Mutex("a").TryAcquire(t.Context())
	locktest.WantErr(t, err, redlock.ErrNoQuorum)
}

// anonymousConn hides the server's run_id from scripts and from INFO.
type anonymousConn struct{ net.Conn }

func (c anonymousConn) Write(p []byte) (int, error) {
	return c.Conn.Write([]byte(strings.NewReplacer("'run_id:", "'absent:", "\nserver\r", "\nmemory\r").Replace(string(p))))
}

func TestRestartGuard_IdleClientChecksOnlyFewMasters(t *testing.T) {
	for masters := 1; masters <= 4; masters++ {
		for _, guard := range []bool{false, true} {
			locktest.RunWithDefaultMaxTTL(t, masters, func(t *testing.T, cl *locktest.Cluster) {
				c := cl.Client(redlock.WithRestartGuard(guard))
				time.Sleep(time.Minute)
				if calls, want := c.Links[0].Calls(), guard && masters < 3; (calls > 0) != want {
					t.Errorf("%d masters, guard %v: %d calls in an idle minute", masters, guard, calls)
				}
			})
		}
	}
}

// noInfoConn makes INFO fail in scripts, and only there.
type noInfoConn struct{ net.Conn }

func (c noInfoConn) Write(p []byte) (int, error) {
	return c.Conn.Write([]byte(strings.ReplaceAll(string(p), "'INFO'", "'NONE'")))
}

func TestRestartGuard_NamesForbiddenInfo(t *testing.T) {
	t.Parallel()
	db := redis.NewClient(&redis.Options{
		Addr: redistest.Start(t, 1)[0].Addr,
		Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			return noInfoConn{conn}, err
		},
	})
	defer db.Close()
	var log locktest.Log
	c, err := redlock.New([]*redis.Client{db}, log.Option(), redlock.WithRestartGuard(true), redlock.WithNodeTimeout(3*time.Second))
	locktest.WantErr(t, err, nil)
	locktest.WantTry(t, c.Mutex("a"), nil)
	locktest.WantErr(t, c.Close(), nil)
	if !strings.Contains(log.String(), "the restart guard is off, because the server does not allow INFO in scripts") {
		t.Error(log.String())
	}
}
