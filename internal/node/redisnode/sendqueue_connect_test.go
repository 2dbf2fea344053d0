package redisnode

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

const nodeTimeout = 500 * time.Millisecond

// pipeServer is a master in a synctest bubble that grants every operation. Its connections are numbered from 1.
type pipeServer struct {
	idleTimeout time.Duration // 0: none

	dialDelay atomic.Int64 // ns
	refuse    atomic.Bool
	conns     atomic.Int32
	dropped   atomic.Int32 // connections up to this one get no replies
	lastUsed  atomic.Int32 // the connection of the last operation
}

func (s *pipeServer) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	select {
	case <-time.After(time.Duration(s.dialDelay.Load())):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if s.refuse.Load() {
		return nil, syscall.ECONNREFUSED
	}
	client, server := net.Pipe()
	go s.serve(server, s.conns.Add(1))
	return client, nil
}

func (s *pipeServer) serve(conn net.Conn, id int32) {
	defer conn.Close()
	replies := make(chan string, maxInflight) // a pipe has no buffer
	defer close(replies)
	go func() {
		for reply := range replies {
			_, _ = io.WriteString(conn, reply)
		}
	}()
	loggedIn := false
	for in := bufio.NewScanner(conn); in.Scan(); {
		if s.idleTimeout > 0 {
			_ = conn.SetReadDeadline(time.Now().Add(s.idleTimeout))
		}
		switch reply, known := handshakeReplies[in.Text()]; {
		case id <= s.dropped.Load():
		case in.Text() == "evalsha", in.Text() == "eval" && loggedIn:
			s.lastUsed.Store(id)
			replies <- ":1\r\n"
		case known:
			loggedIn = in.Text() == "ping"
			replies <- reply
		}
	}
}

func (s *pipeServer) open(t *testing.T, opt redis.Options) servedNode {
	t.Helper()
	if opt.Addr == "" {
		opt.Addr = "127.0.0.1:1"
	}
	if opt.Dialer == nil {
		opt.Dialer = s.dial
	}
	return serve(t, new(ServerRegistry).Open("master", &opt, nodeTimeout))
}

func verify(n node.Node) error { return nodetest.Ask(n, op(node.Verify, "x", "a")).Err }

// wantReply checks that a call succeeds within d.
func wantReply(t *testing.T, n node.Node, d time.Duration) {
	t.Helper()
	began := time.Now()
	if err := verify(n); err != nil || time.Since(began) > d {
		t.Fatalf("after %v: %v, want a reply within %v", time.Since(began), err, d)
	}
}

func TestReconnect_DiscardsStaleState(t *testing.T) {
	for name, makeStale := range map[string]func(s *pipeServer, n node.Node){
		"silently dropped connection": func(s *pipeServer, n node.Node) {
			_ = verify(n)
			s.dropped.Store(1)
		},
		"remembered failure": func(s *pipeServer, n node.Node) {
			s.refuse.Store(true)
			_ = verify(n)
			s.refuse.Store(false)
		},
		"login from before the recovery": func(s *pipeServer, n node.Node) {
			s.dropped.Store(2)
			_ = verify(n)
			time.Sleep(2 * reconnectDelay)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := new(pipeServer)
				n := s.open(t, redis.Options{})
				makeStale(s, n)
				c := call(nil, node.Verify, "x", "a")
				n.Put(c)
				synctest.Wait()
				if !c.MayRetry() {
					t.Error("the call does not count as stale")
				}
				n.Reconnect()
				wantReply(t, n, nodeTimeout)
			})
		})
	}
}

func TestConnect_BacksOffUntilReconnect(t *testing.T) {
	for name, failure := range map[string]error{"transient": syscall.ECONNREFUSED, "permanent": configError("wrong")} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := new(pipeServer)
				var dials atomic.Int32
				var failing atomic.Bool
				n := s.open(t, redis.Options{Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
					dials.Add(1)
					if failing.Load() {
						return nil, failure
					}
					return s.dial(ctx, network, addr)
				}})
				callFor := func(d time.Duration) (dialed int32) {
					dials.Store(0)
					for range d / reconnectDelay {
						_ = verify(n)
						time.Sleep(reconnectDelay)
					}
					return dials.Load()
				}
				for range 2 { // a successful login resets the backoff
					failing.Store(true)
					s.dropped.Store(s.conns.Load())
					if got := callFor(2 * time.Second); got < 4 || got > 6 {
						t.Errorf("%d dials at first, want 4 to 6", got)
					}
					if got := callFor(time.Minute); got < 29 || got > 41 {
						t.Errorf("%d dials in a minute, want 30 to 40", got)
					}

					for dials.Store(0); dials.Load() == 0; { // until a pause has just begun
						time.Sleep(reconnectDelay)
					}
					time.Sleep(2 * reconnectDelay)
					failing.Store(false)
					c := call(nil, node.Verify, "x", "a")
					n.Put(c)
					if !c.MayRetry() {
						t.Error("a call without a quorum would not be repeated")
					}
					n.Reconnect()
					wantReply(t, n, 0)
				}
			})
		})
	}
}

func TestConnect_IdleClientStaysDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &pipeServer{idleTimeout: time.Second}
		n := s.open(t, redis.Options{})
		wantReply(t, n, 0)
		time.Sleep(time.Minute)
		if got := s.conns.Load(); got != 2 {
			t.Errorf("%d connections, want 2", got)
		}
		wantReply(t, n, 0)
	})
}

func TestSentinel_IdleClientAsksBeforeItSends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(pipeServer)
		s.dialDelay.Store(int64(time.Millisecond))
		n := s.open(t, redis.Options{Addr: FailoverAddr})
		for i := range int32(3) {
			wantReply(t, n, time.Millisecond)
			if got := s.lastUsed.Load(); got != i+1 {
				t.Errorf("call %d used connection %d", i+1, got)
			}
			time.Sleep(FailoverLag)
		}
	})
}

func TestSentinel_KeepsConnectionUntilReplacementIsUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(pipeServer)
		n := s.open(t, redis.Options{Addr: FailoverAddr})
		wantReply(t, n, 0)
		time.Sleep(time.Hour)

		s.refuse.Store(true) // all Sentinels are dead
		wantReply(t, n, 0)
		s.refuse.Store(false)
		time.Sleep(FailoverLag)

		s.dialDelay.Store(int64(45 * time.Second)) // one hangs
		wantReply(t, n, nodeTimeout)
		for range 44 {
			time.Sleep(time.Second)
			wantReply(t, n, 0)
		}
		time.Sleep(time.Second)
		wantReply(t, n, nodeTimeout)
		if got := s.lastUsed.Load(); got != 2 {
			t.Errorf("connection %d is in use, want the result of the slow dial", got)
		}
	})
}

func TestSentinel_IsBlamedForHungDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(pipeServer)
		s.dialDelay.Store(int64(time.Minute))
		if err := verify(s.open(t, redis.Options{Addr: FailoverAddr})); !errors.Is(err, errSentinel) {
			t.Error(err)
		}
	})
}

func TestSentinel_LeavesOldMasterOnceItHasAnswered(t *testing.T) {
	for _, fault := range []string{"slow login", "failed login", "refused connection"} {
		t.Run(fault, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := new(pipeServer)
				var failedOver atomic.Bool
				n := s.open(t, redis.Options{
					Addr: FailoverAddr,
					Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
						if failedOver.Load() && fault == "refused connection" {
							return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
						}
						return s.dial(ctx, network, addr)
					},
					OnConnect: func(ctx context.Context, _ *redis.Conn) error {
						if !failedOver.Load() {
							return nil
						}
						if fault == "slow login" {
							<-ctx.Done()
						}
						return io.EOF
					},
				})
				wantReply(t, n, 0)
				failedOver.Store(true)
				time.Sleep(FailoverLag)
				if verify(n) == nil {
					t.Error("the call went to the old master")
				}
			})
		})
	}
}

func TestConnect_ReplacesExpiredConnection(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	for _, opt := range []*redis.Options{{ConnMaxLifetime: time.Millisecond}, {ConnMaxIdleTime: time.Nanosecond}} {
		opt.Addr = s.Addr
		n := serve(t, new(ServerRegistry).Open(s.Addr, opt, timeout))
		a := newVoteRecorder()
		logins := s.Calls("hello")
		redistest.Eventually(t, "there were three connections", func() bool {
			n.Put(call(a, node.Verify, "x", "a"))
			if v := a.next(t); v.Err != nil {
				t.Fatal(v.Err)
			}
			return s.Calls("hello") >= logins+3
		})
	}
}

func TestFailWaiting_SurvivesReroutedCalls(t *testing.T) {
	q, remaining := newSendQueue(t.Context(), timeout, nil), call(nil, node.Verify, "x", "a")
	q.put(remaining)
	q.reconnect()
	q.failWaiting(2, errNoReply) // the other call that waited for this login has moved to another shard
	if got := remaining.Delivery(); got != node.Unsent {
		t.Errorf("the remaining call is %v, want %v", got, node.Unsent)
	}
}
