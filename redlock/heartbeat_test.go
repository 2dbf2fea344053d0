package redlock_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	redigo "github.com/gomodule/redigo/redis"
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/redisnode"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// A deathMode is what becomes of the connections to a server process that has ended.
type deathMode string

const (
	closesConnections deathMode = "closed"   // the process has crashed
	resetsOnWrite     deathMode = "reset"    // its host has rebooted
	dropsPackets      deathMode = "dropped"  // its host is gone
	keepsServing      deathMode = "replaced" // the Sentinels name another master
)

// scriptedServer runs in a synctest bubble, so that the real transport can be timed exactly. It grants every operation.
type scriptedServer struct {
	mu           sync.Mutex
	process      int
	death        deathMode // of earlier processes
	conns        []net.Conn
	downUntil    time.Time
	stalledUntil time.Time
	refusesUntil time.Time // it answers reclaims with an error
	isReplica    bool      // it answers them with READONLY, after which the client drops the connection
	graceEnd     time.Time
	jitter       time.Duration // delays the next reply about the grace period, and then doubles
	reclaimedAt  time.Time
	dials        int
	commands     int
}

func (s *scriptedServer) dial(context.Context, string, string) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dials++
	if time.Now().Before(s.downUntil) {
		return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	}
	client, server := net.Pipe()
	s.conns = append(s.conns, server)
	commands, process := make(chan string, 1000), s.process // a pipe has no buffer
	go func() {
		defer close(commands)
		for in := redigo.NewConn(server, 0, 0); ; {
			words, err := redigo.Strings(in.Receive())
			if err != nil {
				return
			}
			commands <- strings.Join(words, " ")
		}
	}()
	go func() {
		for command := range commands {
			s.answer(server, process, command)
		}
	}()
	return client, nil
}

func (s *scriptedServer) answer(conn net.Conn, process int, command string) {
	s.mu.Lock()
	stall, isDead := time.Until(s.stalledUntil), process != s.process && s.death != keepsServing
	reply := ":1\r\n"
	s.commands++
	switch {
	case isDead && s.death == resetsOnWrite:
		_ = conn.Close()
	case isDead:
	case command == "ping":
		reply = "+PONG\r\n"
	case !strings.HasPrefix(command, "eval"):
		reply = "-ERR unknown command\r\n"
	case strings.Contains(command, ":redlock:grace"):
		reply = fmt.Sprintf("*4\r\n+%x\r\n:0\r\n:%d\r\n:1\r\n", process+1, max(0, time.Until(s.graceEnd).Milliseconds()))
		stall, s.jitter = max(stall, s.jitter), 2*s.jitter
	case strings.Contains(command, ":redlock:reclaimed") && s.isReplica:
		reply = "-READONLY You can't write against a read only replica.\r\n"
	case strings.Contains(command, ":redlock:reclaimed") && time.Now().Before(s.refusesUntil):
		reply = "-NOREPLICAS Not enough good replicas to write.\r\n"
	case strings.Contains(command, ":redlock:reclaimed"):
		s.reclaimedAt = time.Now()
	case strings.Contains(command, ":redlock:clients"):
		reply = "*2\r\n:0\r\n+\r\n"
	}
	s.mu.Unlock()
	time.Sleep(stall)
	if !isDead {
		_ = conn.SetWriteDeadline(time.Now().Add(time.Second)) // go-redis may leave a failed login open
		_, _ = io.WriteString(conn, reply)
	}
}

// update calls f once the client is idle, with access to the fields.
func (s *scriptedServer) update(f func()) {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *scriptedServer) restart(death deathMode, downtime time.Duration) {
	s.update(func() {
		s.process, s.death, s.downUntil = s.process+1, death, time.Now().Add(downtime)
		if death == closesConnections {
			for _, conn := range s.conns {
				_ = conn.Close()
			}
		}
	})
}

// traffic returns how many dials and commands arrive within d.
func (s *scriptedServer) traffic(d time.Duration) (dials, commands int) {
	s.update(func() { s.dials, s.commands = 0, 0 })
	time.Sleep(d)
	s.update(func() { dials, commands = s.dials, s.commands })
	return dials, commands
}

// runScripted calls f with a client that has the default timeouts, and a lease that needs no extension.
func runScripted(t *testing.T, addr string, f func(t *testing.T, s *scriptedServer, c *redlock.Client, l *redlock.Lease), opts ...redlock.ClientOption) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := new(scriptedServer)
		noLookup := &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
		rdb := redis.NewClient(&redis.Options{Addr: addr, Dialer: s.dial, MaintNotificationsConfig: noLookup})
		c, err := redlock.New([]*redis.Client{rdb}, append([]redlock.ClientOption{new(locktest.Log).Option()}, opts...)...)
		locktest.WantErr(t, err, nil)
		defer func() {
			_, _ = c.Close(), rdb.Close()
			s.restart(closesConnections, 0)
			time.Sleep(time.Minute) // for the server's goroutines
		}()
		f(t, s, c, locktest.Acquire(t, c.Mutex("held", redlock.WithTTL(time.Hour))))
	})
}

const plainAddr = "127.0.0.1:1"

func TestHeartbeat_FindsNewServerWithinGracePeriod(t *testing.T) {
	for _, death := range []deathMode{closesConnections, resetsOnWrite, dropsPackets, keepsServing} {
		addr := plainAddr
		if death == keepsServing {
			addr = redisnode.FailoverAddr
		}
		for _, downtime := range []time.Duration{0, 130 * ms, 4 * time.Second, 30 * time.Second} {
			for phase := ms; phase < 600*ms; phase += 120 * ms {
				runScripted(t, addr, func(t *testing.T, s *scriptedServer, _ *redlock.Client, _ *redlock.Lease) {
					time.Sleep(2*time.Second + phase)
					s.restart(death, downtime)
					time.Sleep(downtime + node.GracePeriod*7/10) // which leaves time for a login and the reclaims
					s.update(func() {
						if s.reclaimedAt.IsZero() {
							t.Errorf("connection %s at %v, down for %v: no reclaim in time", death, phase, downtime)
						}
					})
				})
			}
		}
	}
}

// The stall makes the last login slow, which says nothing about the distance.
func TestHeartbeat_FindsNewServerAfterStall(t *testing.T) {
	for stall := time.Second; stall < 1700*ms; stall += 110 * ms {
		for phase := ms; phase < 600*ms; phase += 120 * ms {
			runScripted(t, plainAddr, func(t *testing.T, s *scriptedServer, _ *redlock.Client, _ *redlock.Lease) {
				s.update(func() { s.stalledUntil = time.Now().Add(stall) })
				time.Sleep(5*time.Second + phase)
				s.restart(dropsPackets, 0)
				time.Sleep(node.GracePeriod * 8 / 10)
				s.update(func() {
					if s.reclaimedAt.IsZero() {
						t.Errorf("a stall of %v, and a restart at %v: no reclaim in time", stall, phase)
					}
				})
			})
		}
	}
}

// The connection stays healthy, so only the heartbeat logs in again.
func TestHeartbeat_RepeatsFailedReclaim(t *testing.T) {
	runScripted(t, plainAddr, func(t *testing.T, s *scriptedServer, _ *redlock.Client, _ *redlock.Lease) {
		s.update(func() { s.refusesUntil = time.Now().Add(time.Minute) })
		s.restart(closesConnections, 0)
		if dials, _ := s.traffic(time.Minute + node.GracePeriod); dials > 125 {
			t.Errorf("a minute of errors: %d dials, want about 120", dials)
		}
		if dials, _ := s.traffic(time.Minute); dials != 0 || s.reclaimedAt.IsZero() {
			t.Errorf("afterwards: %d dials, and a reclaim at %v", dials, s.reclaimedAt)
		}
	})
}

// A replica accepts every login, so no failed one paces the next.
func TestHeartbeat_PacesLoginsToReplica(t *testing.T) {
	runScripted(t, plainAddr, func(t *testing.T, s *scriptedServer, _ *redlock.Client, _ *redlock.Lease) {
		s.update(func() { s.isReplica = true })
		s.restart(closesConnections, 0)
		if dials, _ := s.traffic(time.Minute); dials < 120 || dials > 305 {
			t.Errorf("a minute on a replica: %d dials, want about 300", dials)
		}
	})
}

// The address leads to a new server, and the former one still answers pings. Only a connection in use may stay with it.
func TestHeartbeat_LetsIdleConnectionExpire(t *testing.T) {
	for idle, follows := range map[time.Duration]bool{25 * time.Second: false, 35 * time.Second: true} {
		runScripted(t, plainAddr, func(t *testing.T, s *scriptedServer, c *redlock.Client, _ *redlock.Lease) {
			s.restart(keepsServing, 0)
			time.Sleep(idle)
			locktest.WantTry(t, c.Mutex("a"), nil)
			s.update(func() {
				if followed := !s.reclaimedAt.IsZero(); followed != follows {
					t.Errorf("after %v without a call, the client follows the address: %v", idle, followed)
				}
			})
		})
	}
}

// Behind Sentinels, each heartbeat is a login, whose reply takes longer than the one before.
func TestGracePeriod_IsNotProlongedByHeartbeats(t *testing.T) {
	runScripted(t, redisnode.FailoverAddr, func(t *testing.T, s *scriptedServer, c *redlock.Client, _ *redlock.Lease) {
		s.update(func() { s.graceEnd, s.jitter = time.Now().Add(3*time.Second), ms })
		s.restart(keepsServing, 0)
		time.Sleep(time.Second)
		locktest.WantTry(t, c.Mutex("a"), nil)
	})
}

// Without heartbeats, a call outlasts a stall of one node timeout unnoticed, and one of two timeouts with a log line.
// Behind Sentinels, an idle client has only the first, as its call needs a login and is not repeated.
func TestHeartbeat_CostsNoCallInStall(t *testing.T) {
	const timeout = 500 * ms
	for addr, survived := range map[string][]time.Duration{
		plainAddr: {0, timeout - 10*ms, 2*timeout - 10*ms}, redisnode.FailoverAddr: {0, timeout - 10*ms},
	} {
		for before := time.Duration(0); before < 3*time.Second; before += 130 * ms {
			for _, after := range survived {
				var log locktest.Log
				runScripted(t, addr, func(t *testing.T, s *scriptedServer, c *redlock.Client, _ *redlock.Lease) {
					time.Sleep(2 * time.Second)
					s.update(func() { s.stalledUntil = time.Now().Add(before + after) })
					time.Sleep(before)
					ran, err := redlock.TryDo(t.Context(), c.Mutex("a"), locktest.Noop)
					locktest.Settle()
					if !ran || err != nil || after < timeout && log.String() != "" {
						t.Errorf("%s, a stall from %v before to %v after the call: %v\n%s", addr, before, after, err, log.String())
					}
				}, log.Option())
			}
		}
	}
}

func TestHeartbeat_IsBounded(t *testing.T) {
	runScripted(t, plainAddr, func(t *testing.T, s *scriptedServer, _ *redlock.Client, l *redlock.Lease) {
		time.Sleep(time.Second)
		if dials, commands := s.traffic(time.Minute); dials != 0 || commands != 120 {
			t.Errorf("a minute with a lease: %d dials and %d commands, want 0 and 120", dials, commands)
		}
		s.restart(closesConnections, time.Minute)
		if dials, _ := s.traffic(time.Minute); dials > 305 {
			t.Errorf("a minute of outage: %d dials, want about 300", dials)
		}
		locktest.Release(t, l)
		if dials, commands := s.traffic(time.Minute); dials+commands != 0 {
			t.Errorf("a minute without a lease: %d dials and %d commands", dials, commands)
		}
	})
	runScripted(t, plainAddr, func(t *testing.T, s *scriptedServer, _ *redlock.Client, _ *redlock.Lease) {
		if dials, commands := s.traffic(time.Minute); dials+commands != 0 {
			t.Errorf("a minute without reclaims: %d dials and %d commands", dials, commands)
		}
	}, redlock.WithRestartGuard(false))
}
