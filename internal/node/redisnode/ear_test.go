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

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

const channel = "lock:wake"

// event is one call of a listener: of heard, or of state if message is "".
type event struct {
	message string
	err     error
}

// ear collects these calls in order.
type ear struct {
	held   sync.Mutex // held while Listen runs, like the mutex of a caller whose callbacks take it too
	events chan event
}

func (e *ear) heard(message string) { e.add(event{message: message}) }
func (e *ear) state(err error)      { e.add(event{err: err}) }

func (e *ear) add(ev event) {
	e.held.Lock()
	defer e.held.Unlock()
	e.events <- ev
}

func (e *ear) next(t *testing.T) event {
	t.Helper()
	select {
	case ev := <-e.events:
		return ev
	case <-time.After(30 * time.Second):
		t.Fatal("neither a message nor a state")
		return event{}
	}
}

func (e *ear) wantUp(t *testing.T) {
	t.Helper()
	if ev := e.next(t); ev != (event{}) {
		t.Fatalf("%+v, want state(nil)", ev)
	}
}

func (e *ear) wantDown(t *testing.T) error {
	t.Helper()
	ev := e.next(t)
	if ev.err == nil {
		t.Fatalf("%+v, want state(err)", ev)
	}
	if errors.Is(ev.err, context.DeadlineExceeded) || errors.Is(ev.err, context.Canceled) {
		t.Errorf("the listener's own limit looks like the caller's: %v", ev.err)
	}
	return ev.err
}

func (e *ear) wantQuiet(t *testing.T, d time.Duration) {
	t.Helper()
	select {
	case ev := <-e.events:
		t.Fatalf("%+v, want nothing", ev)
	case <-time.After(d):
	}
}

// wantMessage publishes a message and waits for it.
func (e *ear) wantMessage(t *testing.T, db *redis.Client, message string) {
	t.Helper()
	if err := db.Publish(context.Background(), channel, message).Err(); err != nil {
		t.Fatal(err)
	}
	if ev := e.next(t); ev != (event{message: message}) {
		t.Fatalf("%+v, want the message %q", ev, message)
	}
}

// listen starts a listener, after change has changed it.
func listen(t *testing.T, n served, change func(l *listener)) (e *ear, stop func()) {
	t.Helper()
	e = &ear{events: make(chan event, 100_000)}
	l := n.newListener(channel, e.heard, e.state)
	if change != nil {
		change(l)
	}
	e.held.Lock()
	stop = n.start(l)
	e.held.Unlock()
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
func openAs(t *testing.T, s *redistest.Server, user, password string) served {
	t.Helper()
	return serve(t, new(ServerRegistry).Open(s.Addr, &redis.Options{Addr: s.Addr, Username: user, Password: password}, limit))
}

// logger counts what go-redis logs.
type logger struct{ lines atomic.Int32 }

func (l *logger) Printf(context.Context, string, ...any) { l.lines.Add(1) }

// toStderr is like go-redis's own logger, which cannot be restored.
type toStderr struct{}

func (toStderr) Printf(_ context.Context, format string, v ...any) {
	fmt.Fprintf(os.Stderr, "redis: "+format+"\n", v...)
}

// fake starts a server that knows only SUBSCRIBE. It answers with these pieces, and pauses between them.
func fake(t *testing.T, pieces ...string) (addr string) {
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
			case "subscribe":
				for _, piece := range pieces {
					_, _ = io.WriteString(conn, piece)
					time.Sleep(short)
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
