package redisnode

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestSubscription_DeliversOnceConfirmed(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	n := openNode(t, s)
	e := &eventRecorder{events: make(chan event, 10)}
	e.mu.Lock()
	stop := n.Listen(channel, e.onMessage, e.onState)
	e.mu.Unlock()
	e.wantUp(t)
	e.wantMessage(t, s.DB, "a")
	e.wantMessage(t, s.DB, "b")
	stop()
	redistest.Eventually(t, "the subscription ends", func() bool { return subscribers(t, s) == 0 })
	s.DB.Publish(context.Background(), channel, "c")
	e.wantQuiet(t, 50*time.Millisecond)
}

func TestSubscription_PreservesOrder(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	e, _ := listen(t, openNode(t, s), nil)
	e.wantUp(t)
	const messages = 10_000
	pipe := s.DB.Pipeline()
	for i := range messages {
		pipe.Publish(context.Background(), channel, i+1)
	}
	if _, err := pipe.Exec(context.Background()); err != nil {
		t.Fatal(err)
	}
	for i := range messages {
		if ev := e.next(t); ev.message != fmt.Sprint(i+1) {
			t.Fatalf("%+v, want the message %d", ev, i+1)
		}
	}
}

// go-redis must not log it either, as a node may be down for days.
func TestSubscription_ReportsOutageOnce(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	var logged logger
	redis.SetLogger(&logged)
	defer redis.SetLogger(toStderr{})
	e, _ := listen(t, openNode(t, s), nil)
	e.wantUp(t)
	s.Kill()
	_ = e.wantDown(t)
	e.wantQuiet(t, time.Second)
	if lines := logged.lines.Load(); lines != 0 {
		t.Errorf("go-redis wrote %d lines", lines)
	}
	s.Restart() // from here on, the test's own client may log that it cannot connect yet
	s.WaitUp()
	e.wantUp(t)
	e.wantMessage(t, s.DB, "a")
}

// Left to itself, go-redis would reconnect without reporting it.
func TestSubscription_ReconnectsOnce(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	e, _ := listen(t, openNode(t, s), nil)
	e.wantUp(t)
	s.DB.ClientKillByFilter(context.Background(), "TYPE", "pubsub")
	_ = e.wantDown(t)
	e.wantUp(t)
	if made := s.Calls("subscribe"); made != 2 {
		t.Errorf("%d subscriptions", made)
	}
	e.wantMessage(t, s.DB, "a")
}

func TestSubscription_ReportsRefusedDial(t *testing.T) {
	t.Parallel()
	redistest.Require(t)
	s := &redistest.Server{Addr: "127.0.0.1:" + redistest.FreePort(t)}
	e, _ := listen(t, openNode(t, s), nil)
	if err := e.wantDown(t); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Error(err)
	}
	e.wantQuiet(t, time.Second)
}

func TestSubscription_DetectsFrozenServer(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	e, _ := listen(t, openWithTimeout(t, s, time.Second), func(l *subscription) { l.pingInterval = shortTimeout })
	e.wantUp(t)
	s.Freeze()
	defer s.Thaw()
	if err := e.wantDown(t); !errors.Is(err, errNoReply) {
		t.Error(err)
	}
	e.wantQuiet(t, 2*time.Second) // it can connect, but nothing is confirmed
	s.Thaw()
	e.wantUp(t)
	e.wantMessage(t, s.DB, "a")
}

func TestSubscription_RequiresConfirmation(t *testing.T) {
	t.Parallel()
	s := &redistest.Server{Addr: startSubscribeServer(t)}
	e, _ := listen(t, openWithTimeout(t, s, shortTimeout), nil)
	if err := e.wantDown(t); !errors.Is(err, errNoReply) {
		t.Error(err)
	}
	e.wantQuiet(t, 3*shortTimeout)
}

func TestSubscription_ReportsHungHandshake(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	s.Freeze()
	defer s.Thaw()
	e, _ := listen(t, openWithTimeout(t, s, time.Second), nil)
	_ = e.wantDown(t)
	s.Thaw()
	e.wantUp(t)
}

func TestSubscription_PingsWhenIdle(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	before := s.Calls("ping")
	e, _ := listen(t, openNode(t, s), func(l *subscription) { l.pingInterval = shortTimeout / 10 })
	e.wantUp(t)
	redistest.Eventually(t, "the server is asked now and then", func() bool { return s.Calls("ping")-before >= 5 })
	e.wantMessage(t, s.DB, "a")
	if opened := s.Calls("subscribe"); opened != 1 {
		t.Errorf("%d subscriptions", opened)
	}
}

// A read timeout in the middle of a message would lose it.
func TestSubscription_ReadsFragmentedMessage(t *testing.T) {
	t.Parallel()
	confirmed := "*3\r\n$9\r\nsubscribe\r\n$9\r\nlock:wake\r\n:1\r\n"
	addr := startSubscribeServer(t, confirmed, "*3\r\n$7\r\nmessage\r\n$9\r\nlock", ":wake\r\n$1\r\na\r\n")
	n := serve(t, new(ServerRegistry).Open("fake", &redis.Options{Addr: addr}, time.Minute))
	e, _ := listen(t, n, func(l *subscription) { l.pingInterval = shortTimeout / 4 })
	e.wantUp(t)
	if ev := e.next(t); ev.message != "a" {
		t.Fatalf("%+v", ev)
	}
}

func TestSubscription_RetriesDeniedChannel(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	s.ACL(t, "x on >secret ~* +@all resetchannels")
	n := openAs(t, s, "x", "secret")
	eager, _ := listen(t, n, func(l *subscription) { l.permanentBackoff = shortTimeout / 10 })
	patient, _ := listen(t, n, nil)
	for _, e := range []*eventRecorder{eager, patient} {
		if err := e.wantDown(t); !redis.HasErrorPrefix(err, "NOPERM") || strings.Contains(err.Error(), "secret") {
			t.Error(err)
		}
	}
	eager.wantQuiet(t, shortTimeout)
	a := newVoteRecorder()
	n.Put(call(a, node.Acquire, "x", "a"))
	if v := a.next(t); v.Verdict != node.Granted {
		t.Errorf("acquire: %+v", v)
	}
	s.ACL(t, "x &"+channel) // Redis 6.2 does not disconnect a user who loses allchannels
	eager.wantUp(t)
	eager.wantMessage(t, s.DB, "a")
	patient.wantQuiet(t, shortTimeout) // it retries only after permanentBackoff
	s.ACL(t, "x resetchannels &other") // this disconnects the user
	_ = eager.wantDown(t)
}

func TestSubscription_ToleratesDeniedPing(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	s.ACL(t, "x on >secret ~* &* +@all -ping")
	e, _ := listen(t, openAs(t, s, "x", "secret"), func(l *subscription) { l.pingInterval = shortTimeout / 10 })
	e.wantUp(t)
	e.wantQuiet(t, 3*shortTimeout)
	e.wantMessage(t, s.DB, "a")
}

func TestSubscription_ReportsWrongPasswordOnce(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1, "--requirepass", "right")[0]
	for password, want := range map[string]string{"wrong": "WRONGPASS", "": "NOAUTH"} {
		e, _ := listen(t, openAs(t, s, "", password), func(l *subscription) { l.permanentBackoff = shortTimeout / 10 })
		if err := e.wantDown(t); !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "wrong ") {
			t.Error(err)
		}
		e.wantQuiet(t, shortTimeout)
	}
}

func TestSubscription_StopInterrupts(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	s.ACL(t, "x on >p ~* +@all resetchannels")
	release := make(chan struct{})
	defer close(release)
	dialing := make(chan struct{}, maxDials)
	hang := func(context.Context, string, string) (net.Conn, error) {
		dialing <- struct{}{}
		<-release
		return nil, errConnLost
	}
	user := redis.NewClient(&redis.Options{Addr: s.Addr, ReadTimeout: time.Second})
	t.Cleanup(func() { _ = user.Close() })
	open := func(opt redis.Options) servedNode { return serve(t, new(ServerRegistry).Open("", &opt, time.Minute)) }
	quiet := func(e *eventRecorder) { e.wantQuiet(t, shortTimeout/2) }
	up := func(e *eventRecorder) { e.wantUp(t) }
	down := func(e *eventRecorder) { _ = e.wantDown(t) }
	for name, tt := range map[string]struct {
		node   servedNode
		frozen bool
		until  func(e *eventRecorder)
	}{
		"a dial that ignores ctx": {open(redis.Options{Dialer: hang}), false, func(*eventRecorder) { <-dialing }},
		"a handshake":             {open(redis.Options{Addr: s.Addr}), true, quiet},
		"a confirmation":          {open(redis.Options{Addr: startSubscribeServer(t)}), false, quiet},
		"a user's silence":        {serve(t, wrap("", user, timeout)), false, up},
		"silence":                 {open(redis.Options{Addr: s.Addr}), false, up},
		"a wait":                  {open(redis.Options{Addr: s.Addr, Username: "x", Password: "p"}), false, down},
		"a user's handshake":      {serve(t, wrap("", user, timeout)), true, quiet},
	} {
		t.Run(name, func(t *testing.T) {
			if tt.frozen {
				s.Freeze()
				defer s.Thaw()
			}
			e, stop := listen(t, tt.node, nil)
			tt.until(e)
			stop()
			e.wantQuiet(t, 10*time.Millisecond)
			_ = tt.node.Close() // waits for the goroutine, for which a minute would be too long
		})
	}
}

func TestSubscription_NoCallbackAfterStop(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	n := openNode(t, s)
	var publisher, stops sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	publisher.Go(func() {
		for ctx.Err() == nil {
			s.DB.Publish(ctx, channel, "a")
		}
	})
	for range 20 {
		var stopped atomic.Bool
		received := make(chan struct{}, 1)
		called := func() {
			runtime.Gosched()
			if stopped.Load() {
				t.Error("called after stop")
			}
		}
		stop := n.Listen(channel, func(string) {
			called()
			select {
			case received <- struct{}{}:
			default:
			}
		}, func(error) { called() })
		<-received
		for range 5 {
			stops.Go(func() {
				stop()
				stopped.Store(true)
			})
		}
		stops.Wait()
		stop()
	}
	cancel()
	publisher.Wait()
}

func TestSubscription_DoesNotLeak(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	n := openNode(t, s)
	a := newVoteRecorder()
	n.Put(call(a, node.Verify, "x", "a"))
	a.next(t)
	s.WaitUp()
	clients := func() int { return strings.Count(s.DB.ClientList(context.Background()).Val(), "\n") }
	goroutines, before := runtime.NumGoroutine(), clients()
	for i := range 50 {
		e, stop := listen(t, n, nil)
		if i%2 == 0 { // the others are stopped while connecting
			e.wantUp(t)
		}
		stop()
	}
	redistest.Eventually(t, "no connection is left", func() bool { return clients() == before })
	redistest.Eventually(t, "no goroutine is left", func() bool { return runtime.NumGoroutine() <= goroutines })
	if left := subscribers(t, s); left != 0 {
		t.Errorf("%d subscriptions are left", left)
	}
}

func TestSubscription_LeavesWrappedClientOpen(t *testing.T) {
	t.Parallel()
	for protocol := 2; protocol <= 3; protocol++ {
		s := redistest.Start(t, 1)[0]
		user := redis.NewClient(&redis.Options{Addr: s.Addr, Protocol: protocol})
		n := serve(t, wrap("user", user, timeout))
		e, stop := listen(t, n, func(l *subscription) { l.pingInterval = shortTimeout / 10 })
		e.wantUp(t)
		e.wantMessage(t, user, "a")
		e.wantQuiet(t, shortTimeout)
		s.DB.ClientKillByFilter(context.Background(), "TYPE", "pubsub")
		_ = e.wantDown(t)
		e.wantUp(t)
		e.wantMessage(t, user, "b")
		stop()
		_ = n.Close()
		redistest.Eventually(t, "the subscription ends", func() bool { return subscribers(t, s) == 0 })
		if err := user.Ping(context.Background()).Err(); err != nil {
			t.Errorf("the client was closed: %v", err)
		}
		_ = user.Close()
	}
}

func TestSubscription_EndsWithNode(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	n := openNode(t, s)
	up, _ := listen(t, n, nil)
	up.wantUp(t)
	s.Freeze()
	defer s.Thaw()
	begun, _ := listen(t, n, func(l *subscription) { l.timeout = time.Minute })
	begun.wantQuiet(t, shortTimeout/2) // it is in the handshake
	if err := n.Close(); err != nil {
		t.Error(err)
	}
	if len(up.events) != 1 || len(begun.events) != 1 {
		t.Error("Close has not waited for the subscriptions")
	}
	after, stop := listen(t, n, nil)
	for _, e := range []*eventRecorder{up, begun, after} {
		if err := e.wantDown(t); !errors.Is(err, errClosed) {
			t.Error(err)
		}
		e.wantQuiet(t, 10*time.Millisecond)
	}
	stop()
	s.Thaw()
	redistest.Eventually(t, "the subscriptions end", func() bool { return subscribers(t, s) == 0 })
}
