package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// takeTurns lets all of them acquire their lock, which is one, and release it, again and again, until each has had it so many
// times. Whoever starves among the others makes the test fail.
func takeTurns(t *testing.T, least int64, lockers ...redlock.Locker) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	turns := make([]atomic.Int64, len(lockers))
	var inside sync.Mutex
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for i, l := range lockers {
		wg.Go(func() {
			for ctx.Err() == nil {
				lease, err := l.Acquire(ctx)
				if err != nil {
					if ctx.Err() == nil {
						t.Error(err)
					}
					return
				}
				if inside.TryLock() {
					turns[i].Add(1)
					inside.Unlock()
				} else {
					t.Error("two hold it")
				}
				mustRelease(t, lease)
			}
		})
	}
	redistest.Eventually(t, fmt.Sprintf("each of %d had %d turns", len(lockers), least), func() bool {
		for i := range turns {
			if turns[i].Load() < least {
				return false
			}
		}
		return true
	})
}

// mutexes returns each client's handle of one mutex.
func mutexes(clients ...*redlock.Client) (lockers []redlock.Locker) {
	for _, c := range clients {
		lockers = append(lockers, c.Mutex("x", redlock.WithTTL(time.Minute)))
	}
	return lockers
}

// openMany opens clients, which know the servers by the time that it returns.
func openMany(t *testing.T, n int, servers []*redistest.Server, opts ...redlock.ClientOption) []*redlock.Client {
	t.Helper()
	clients := make([]*redlock.Client, n)
	for i := range clients {
		clients[i] = openReal(t, servers, opts...)
		warmUp(t, clients[i], servers)
	}
	return clients
}

// How soon and how fairly a lock is handed on, and by how many commands, make bench tells.
func TestAContendedLockServesEverybody(t *testing.T) {
	t.Parallel()
	for _, fair := range []bool{false, true} {
		t.Run(fmt.Sprint("fair ", fair), func(t *testing.T) {
			t.Parallel()
			servers := redistest.Start(t, 3)
			takeTurns(t, 5, mutexes(openMany(t, 8, servers, redlock.WithFair(fair))...)...)
			wantNothingLeft(t, servers)
		})
	}
}

// A client that cannot win must not head the queue on the nodes that it reaches.
func TestAClientThatIsCutOffDoesNotKeepTheOthersWaiting(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0") // takes connections, and answers nothing
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	servers := redistest.Start(t, 3)
	clients := openMany(t, 2, servers)
	cutOff := openURLs(t, []string{"redis://" + servers[0].Addr, "redis://" + silent.Addr().String(), "redis://" + servers[2].Addr})
	warmUp(t, cutOff, []*redistest.Server{servers[0], servers[2]})
	servers[2].Kill()
	ctx, cancel := context.WithCancel(t.Context())
	var blocked sync.WaitGroup
	defer blocked.Wait()
	defer cancel()
	blocked.Go(func() {
		if _, err := cutOff.Mutex("x").Acquire(ctx); err == nil {
			t.Error("acquired by a minority")
		}
	})
	takeTurns(t, 5, mutexes(clients...)...)
}

func TestClientsWhoseClocksAreAnHourApartAreAllServed(t *testing.T) {
	t.Parallel()
	for _, fair := range []bool{false, true} {
		servers := redistest.Start(t, 3)
		var clients []*redlock.Client
		for _, off := range []time.Duration{-time.Hour, 0, 0, time.Hour} {
			clients = append(clients, openSkewed(t, servers, off, redlock.WithFair(fair)))
		}
		takeTurns(t, 5, mutexes(clients...)...)
	}
}

func TestAClientWithoutMessagesGetsItsTurnsAndWarnsOnce(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	urls := redistest.URLs(servers)
	for i, s := range servers {
		s.ACL(t, "deaf on >p ~* resetchannels +@all")
		urls[i] = "redis://deaf:p@" + s.Addr
	}
	var log lines
	deaf := openURLs(t, urls, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
	warned := func() int { return strings.Count(log.String(), "sends no messages") }
	takeTurns(t, 3, mutexes(append(openMany(t, 3, servers), deaf)...)...)
	redistest.Eventually(t, "the log says so", func() bool { return warned() > 0 })
	_ = deaf.Close()
	if n := warned(); n != 1 {
		t.Errorf("warned %d times", n)
	}
}

// One subscription serves all who wait in one client. That one release calls one of them, a bubble shows.
func TestManyWaitersOfFewClients(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	clients := openMany(t, 20, servers, redlock.WithTTL(time.Minute))
	lease := mustAcquire(t, clients[0].Mutex("x"))
	var wg sync.WaitGroup
	for i := range 100 {
		wg.Go(func() { mustRelease(t, mustAcquire(t, clients[i%20].Mutex("x"))) })
	}
	redistest.Eventually(t, "one of each client waits", func() bool { return inLine(servers[0]) == 20 })
	listeners := func() int { return len(servers[0].DB.PubSubChannels(t.Context(), "*").Val()) }
	redistest.Eventually(t, "all clients listen", func() bool { return listeners() == 20 })
	mustRelease(t, lease)
	wg.Wait()
	wantNothingLeft(t, servers)
	redistest.Eventually(t, "nobody listens any more", func() bool { return listeners() == 0 })
}

// A waiter that died left a ticket, and a holder that died its lock: both end by themselves.
func TestTheDeadAreSkipped(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	clients := openMany(t, 3, servers)
	holder := mustAcquire(t, clients[0].Mutex("x", redlock.WithTTL(time.Minute)))
	for i := range 5 {
		dead, die := dying(t, servers)
		go func() { _, _ = dead.Mutex("x", redlock.WithFair(true)).Acquire(context.Background()) }()
		redistest.Eventually(t, "it waits", func() bool { return inLine(servers[0]) == i+1 })
		die()
	}
	mustRelease(t, holder)
	mustAcquire(t, clients[1].Mutex("x", redlock.WithFair(true), redlock.WithTTL(7*time.Second))) // and never released
	mustRelease(t, mustAcquire(t, clients[2].Mutex("x")))
}

// inLine is how many wait for the mutex "x" on a server, the dead included.
func inLine(s *redistest.Server) int {
	return int(s.DB.ZCard(context.Background(), "{lock:x}:redlock:mutex:line").Val())
}

// dying returns a client over the servers that dies without a word.
func dying(t *testing.T, servers []*redistest.Server) (c *redlock.Client, die func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	c = openOver(t, servers, drift.Plain{}, redis.Options{Dialer: func(dialling context.Context, network, addr string) (net.Conn, error) {
		if ctx.Err() != nil {
			return nil, errors.New("dead")
		}
		conn, err := (&net.Dialer{}).DialContext(dialling, network, addr)
		if err == nil {
			context.AfterFunc(ctx, func() { _ = conn.Close() })
		}
		return conn, err
	}})
	t.Cleanup(cancel)
	return c, cancel
}
