package redisnode

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

const (
	timeout      = 10 * time.Second       // never reached, even on a slow machine
	shortTimeout = 200 * time.Millisecond // for tests that wait for it
)

const channel = "lock:wake"

// event is a call of onMessage, or of onState if message is empty.
type event struct {
	message string
	err     error
}

// eventRecorder records the events of a subscription in order.
type eventRecorder struct {
	mu     sync.Mutex // held during Listen, so that a synchronous callback deadlocks
	events chan event
}

func (e *eventRecorder) onMessage(message string) { e.add(event{message: message}) }
func (e *eventRecorder) onState(err error)        { e.add(event{err: err}) }

func (e *eventRecorder) add(ev event) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.events <- ev
}

func (e *eventRecorder) next(t *testing.T) event {
	t.Helper()
	select {
	case ev := <-e.events:
		return ev
	case <-time.After(30 * time.Second):
		t.Fatal("neither a message nor a state")
		return event{}
	}
}

func (e *eventRecorder) wantUp(t *testing.T) {
	t.Helper()
	if ev := e.next(t); ev != (event{}) {
		t.Fatalf("%+v, want onState(nil)", ev)
	}
}

func (e *eventRecorder) wantDown(t *testing.T) error {
	t.Helper()
	ev := e.next(t)
	if ev.err == nil {
		t.Fatalf("%+v, want onState(err)", ev)
	}
	if errors.Is(ev.err, context.DeadlineExceeded) || errors.Is(ev.err, context.Canceled) {
		t.Errorf("the subscription's own timeout looks like the caller's: %v", ev.err)
	}
	return ev.err
}

func (e *eventRecorder) wantQuiet(t *testing.T, d time.Duration) {
	t.Helper()
	select {
	case ev := <-e.events:
		t.Fatalf("%+v, want nothing", ev)
	case <-time.After(d):
	}
}

// wantMessage publishes a message and waits for it.
func (e *eventRecorder) wantMessage(t *testing.T, db *redis.Client, message string) {
	t.Helper()
	if err := db.Publish(context.Background(), channel, message).Err(); err != nil {
		t.Fatal(err)
	}
	if ev := e.next(t); ev != (event{message: message}) {
		t.Fatalf("%+v, want the message %q", ev, message)
	}
}

// listen starts a subscription, after applying change to it if change is not nil.
func listen(t *testing.T, n servedNode, change func(l *subscription)) (e *eventRecorder, stop func()) {
	t.Helper()
	e = &eventRecorder{events: make(chan event, 100_000)}
	l := n.newSubscription(channel, e.onMessage, e.onState)
	if change != nil {
		change(l)
	}
	e.mu.Lock()
	stop = n.startSubscription(l)
	e.mu.Unlock()
	t.Cleanup(stop)
	return e, stop
}

func subscribers(t *testing.T, s *redistest.Server) int64 {
	t.Helper()
	n, err := s.DB.PubSubNumSub(context.Background(), channel).Result()
	if err != nil {
		t.Fatal(err)
	}
	return n[channel]
}

// openAs returns a node that logs in as this user.
func openAs(t *testing.T, s *redistest.Server, user, password string) servedNode {
	t.Helper()
	return serve(t, new(ServerRegistry).Open(s.Addr, &redis.Options{Addr: s.Addr, Username: user, Password: password}, timeout))
}

// logger counts what go-redis logs.
type logger struct{ lines atomic.Int32 }

func (l *logger) Printf(context.Context, string, ...any) { l.lines.Add(1) }

// toStderr is like go-redis's own logger, which cannot be restored.
type toStderr struct{}

func (toStderr) Printf(_ context.Context, format string, v ...any) {
	fmt.Fprintf(os.Stderr, "redis: "+format+"\n", v...)
}

// startSubscribeServer starts a server that implements only SUBSCRIBE. It replies with pieces, pausing after each.
func startSubscribeServer(t *testing.T, pieces ...string) (addr string) {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var served sync.WaitGroup
	t.Cleanup(func() {
		_ = lis.Close()
		served.Wait()
	})
	serve := func(conn net.Conn) {
		defer conn.Close()
		for in := bufio.NewScanner(conn); in.Scan(); {
			switch strings.ToLower(in.Text()) {
			case "hello":
				_, _ = io.WriteString(conn, "-ERR unknown command\r\n")
			case "ping":
				_, _ = io.WriteString(conn, "+PONG\r\n")
			case "subscribe":
				for _, piece := range pieces {
					_, _ = io.WriteString(conn, piece)
					time.Sleep(shortTimeout)
				}
			}
		}
	}
	served.Go(func() {
		for {
			conn, err := lis.Accept()
			if err != nil {
				return
			}
			served.Go(func() { serve(conn) })
		}
	})
	return lis.Addr().String()
}

// servedNode is a node that runs until the test ends, or Close is called.
type servedNode struct {
	*Node
	Close func() error
}

func serve(t *testing.T, n *Node) servedNode {
	t.Helper()
	return servedNode{n, nodetest.Serve(t, n)}
}

func openNode(t *testing.T, s *redistest.Server) servedNode {
	t.Helper()
	return openWithTimeout(t, s, timeout)
}

func openWithTimeout(t *testing.T, s *redistest.Server, timeout time.Duration) servedNode {
	t.Helper()
	return serve(t, new(ServerRegistry).Open(s.Addr, &redis.Options{Addr: s.Addr}, timeout))
}

// voteRecorder records answered calls in order.
type voteRecorder struct {
	mu    sync.Mutex
	calls []*node.Call
	each  chan *node.Call
}

func (a *voteRecorder) Reply(c *node.Call) {
	a.mu.Lock()
	a.calls = append(a.calls, c)
	a.mu.Unlock()
	a.each <- c
}

func (a *voteRecorder) next(t *testing.T) node.Vote {
	t.Helper()
	select {
	case c := <-a.each:
		v, _ := c.Vote()
		return v
	case <-time.After(30 * time.Second):
		t.Fatal("no answer")
		return node.Vote{}
	}
}

func newVoteRecorder() *voteRecorder { return &voteRecorder{each: make(chan *node.Call, 100_000)} }

func op(kind node.Kind, name, holder string) *node.Op {
	keys, err := node.NewKeys("lock", name)
	if err != nil {
		panic(err)
	}
	return &node.Op{
		Kind: kind, Keys: []node.Keys{keys}, Holder: holder, TTL: time.Minute,
		Floor: time.Now().UnixMicro(), CounterTTL: time.Hour,
	}
}

func call(to node.Receiver, kind node.Kind, name, holder string) *node.Call {
	return &node.Call{Op: op(kind, name, holder), To: to}
}

// newSessionClient returns a client with the login settings of n that sends its commands over conn.
func (n *Node) newSessionClient(opt *redis.Options, conn net.Conn) *redis.Client {
	o := *n.loginClient.Options()
	o.OnConnect, o.MaxRetries, o.PushNotificationProcessor = opt.OnConnect, -1, nil
	o.Dialer = func(context.Context, string, string) (net.Conn, error) { return conn, nil }
	return redis.NewClient(&o)
}

// wrap returns a node for client that has a registry of its own.
func wrap(name string, client redis.UniversalClient, timeout time.Duration) *Node {
	return new(ServerRegistry).Wrap(name, client, timeout)
}
