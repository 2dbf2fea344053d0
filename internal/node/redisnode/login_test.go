package redisnode

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestLogin_RunsOnConnect(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1, "--requirepass", "secret")[0]
	errDenied := errors.New("no ticket today")
	for _, want := range []error{nil, errDenied} {
		login := func(ctx context.Context, conn *redis.Conn) error {
			return errors.Join(want, conn.Auth(ctx, "secret").Err())
		}
		n := serve(t, new(ServerRegistry).Open(s.Addr, &redis.Options{Addr: s.Addr, OnConnect: login}, timeout))
		a := newVoteRecorder()
		n.Put(call(a, node.Verify, "x", "a"))
		if v := a.next(t); !errors.Is(v.Err, want) {
			t.Errorf("%v, want %v", v.Err, want)
		}
		e, _ := listen(t, n, nil)
		if ev := e.next(t); !errors.Is(ev.err, want) {
			t.Errorf("the subscription: %v, want %v", ev.err, want)
		}
	}
}

// TCP, TLS and every round trip of the handshake may each take the full timeout.
func TestLogin_TimeoutIsPerStep(t *testing.T) {
	web := httptest.NewTLSServer(nil) // has a certificate
	defer web.Close()
	secure := &tls.Config{
		RootCAs: x509.NewCertPool(), ServerName: "example.com", MinVersion: tls.VersionTLS12,
		DynamicRecordSizingDisabled: true, // a pipe has no buffer, so a command must come in one piece
	}
	secure.RootCAs.AddCert(web.Certificate())
	for name, byUser := range map[string]bool{"TLS": false, "TLS by the user's dialer": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const timeout, step = time.Second, 900 * time.Millisecond
				dial := func(context.Context, string, string) (net.Conn, error) {
					time.Sleep(step)
					client, server := net.Pipe()
					go serveWithLatency(tls.Server(server, web.TLS), step)
					return client, nil
				}
				opt := &redis.Options{Addr: "127.0.0.1:1", DB: 1, Dialer: dial}
				if byUser {
					opt.TLSConfig = secure
					opt.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
						conn, _ := dial(ctx, network, addr)
						secured := tls.Client(conn, secure)
						err := secured.HandshakeContext(ctx)
						if err != nil {
							_ = conn.Close()
						}
						return secured, err
					}
				}
				n := new(ServerRegistry).Open("far", opt, timeout)
				e := &eventRecorder{events: make(chan event, 1)}
				l := n.newSubscription(channel, e.onMessage, e.onState)
				if !byUser {
					n.dialer.tlsConfig, l.dialer.tlsConfig = secure, secure
				}
				c, err := n.login(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				stop := n.startSubscription(l)
				if ev := <-e.events; ev.err != nil {
					t.Errorf("the subscription: %v", ev.err)
				}
				stop()
				_ = c.Close()
				time.Sleep(time.Minute) // let the redundant dials finish
			})
		})
	}
}

// handshakeReplies holds a minimal reply to each handshake command.
var handshakeReplies = map[string]string{
	"hello": "-ERR unknown command\r\n", "select": "+OK\r\n", "eval": "+\r\n", "ping": "+PONG\r\n",
	"subscribe": "*3\r\n$9\r\nsubscribe\r\n$9\r\nlock:wake\r\n:1\r\n",
}

// serveWithLatency serves a handshake on conn, delaying each round trip by step.
func serveWithLatency(conn net.Conn, step time.Duration) {
	defer conn.Close()
	time.Sleep(step)
	buf := make([]byte, 64<<10)
	for n, err := conn.Read(buf); err == nil; n, err = conn.Read(buf) {
		var replies strings.Builder // to one pipeline
		for word := range strings.SplitSeq(string(buf[:n]), "\r\n") {
			replies.WriteString(handshakeReplies[strings.ToLower(word)])
		}
		if replies.Len() > 0 {
			time.Sleep(step)
			_, _ = io.WriteString(conn, replies.String())
		}
	}
}

func TestLogin_RecoversFromHang(t *testing.T) {
	for name, options := range map[string]func(hangOnce func()) redis.Options{
		"credentials": func(hangOnce func()) redis.Options {
			return redis.Options{CredentialsProvider: func() (string, string) { hangOnce(); return "", "" }}
		},
		"OnConnect": func(hangOnce func()) redis.Options {
			return redis.Options{OnConnect: func(context.Context, *redis.Conn) error { hangOnce(); return nil }}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var hung atomic.Bool
				n := new(pipeServer).open(t, options(func() {
					if !hung.Swap(true) {
						<-t.Context().Done()
					}
				}))
				if err := verify(n); !errors.Is(err, errSlowLogin) {
					t.Errorf("during the hang: %v", err)
				}
				time.Sleep(5 * nodeTimeout)
				wantReply(t, n, 0)

				hung.Store(false)
				e, _ := listen(t, n, nil)
				if err := e.wantDown(t); !errors.Is(err, errSlowLogin) {
					t.Errorf("the subscription: %v", err)
				}
				e.wantUp(t)
			})
		})
	}
}

func TestLogin_SlowProviderGetsThrough(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(pipeServer).open(t, redis.Options{CredentialsProvider: func() (string, string) {
			time.Sleep(12 * nodeTimeout)
			return "", ""
		}})
		_ = verify(n)
		time.Sleep(18 * nodeTimeout)
		wantReply(t, n, 0)
	})
}

func TestLogin_VotesNameServerProcess(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	n := openNode(t, s)
	runID := func() string {
		var v node.Vote
		redistest.Eventually(t, "the master replies", func() bool {
			v = nodetest.Ask(n, op(node.Verify, "a", "holder"))
			return v.Verdict == node.Refused
		})
		return v.RunID
	}
	first := runID()
	s.DB.ClientKillByFilter(t.Context(), "TYPE", "normal")
	reconnected := runID()
	s.Kill()
	s.Restart()
	if restarted := runID(); reconnected != first || restarted == first {
		t.Errorf("run_id %q, then %q after reconnecting, and %q after a restart", first, reconnected, restarted)
	}
}

func TestSentinel_ErrorsNameTheSetting(t *testing.T) {
	t.Parallel()
	master := redistest.Start(t, 1, "--requirepass", "master")[0]
	sentinel := redistest.StartSentinelServer(t, master)
	sentinel.ACL(t, "default resetpass >sentinel")
	const forMaster, forSentinel = "password= or REDLOCK_PASSWORD", "before the host, as in"
	for _, tt := range []struct{ name, sentinelPassword, password, want string }{
		{"m0", "sentinel", "", forMaster},
		{"m0", "sentinel", "wrong", forMaster},
		{"m0", "", "master", forSentinel},
		{"m0", "master", "master", forSentinel},
		{"other", "sentinel", "master", "master_name"},
	} {
		client := redis.NewFailoverClient(&redis.FailoverOptions{
			SentinelAddrs: []string{sentinel.Addr}, MasterName: tt.name,
			SentinelPassword: tt.sentinelPassword, Password: tt.password,
		})
		n := serve(t, new(ServerRegistry).Open("master", client.Options(), timeout))
		v := nodetest.Ask(n, op(node.Verify, "x", "a"))
		if !strings.Contains(fmt.Sprint(v.Err), tt.want) || v.Permanent != (tt.name == "m0") {
			t.Errorf("%+v: %v (permanent: %v)", tt, v.Err, v.Permanent)
		}
		_, _ = n.Close(), client.Close()
	}

	// Valkey 9 asks for the password even for unknown commands, so its Sentinel looks like a protected master.
	anonymous := redis.NewClient(&redis.Options{Addr: sentinel.Addr})
	defer func() { _ = anonymous.Close() }()
	recognizable := !redis.IsAuthError(anonymous.Eval(t.Context(), "return", nil).Err())
	v := nodetest.Ask(openNode(t, sentinel), op(node.Acquire, "x", "a"))
	if !redis.IsAuthError(v.Err) || !v.Permanent || errors.Is(v.Err, errProtectedSentinel) != recognizable {
		t.Errorf("the Sentinel as a master: %+v", v)
	}
}
