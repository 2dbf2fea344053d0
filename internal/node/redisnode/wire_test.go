package redisnode

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
)

// pipe returns a wire with a limit of a second, and the server's end of it.
func pipe(t *testing.T) (*wire, net.Conn) {
	t.Helper()
	n := new(ServerRegistry).Open("x", &redis.Options{}, time.Second)
	client, server := net.Pipe() // without a buffer, so whoever writes waits until somebody reads
	s := &session{client, n.private(n.opt, client), func() bool { return true }}
	return newWire(n.lane, newLine(s)), server
}

func TestACallDoesNotWaitForTheAnswerToAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, server := pipe(t)
		go func() { _, _ = io.Copy(io.Discard, server) }()
		a := newAnswers()
		for range 3 {
			w.send([]*node.Call{call(a, node.Release, "x", "a")}, false)
		}
		for range 3 {
			time.Sleep(900 * time.Millisecond) // each answer may take the full limit
			_, _ = io.WriteString(server, ":1\r\n")
			if v := a.next(t); v.Verdict != node.Granted {
				t.Errorf("%+v", v)
			}
		}
		time.Sleep(time.Minute) // without calls there is no limit
		if w.spent.Load() {
			t.Error("the connection is lost")
		}
		w.close()
	})
}

func TestACallToAServerThatReadsNothingIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := pipe(t)
		a, began := newAnswers(), time.Now()
		w.send([]*node.Call{call(a, node.Acquire, "x", "a"), call(a, node.Acquire, "y", "a")}, false)
		for range 2 {
			if v := a.next(t); v.Delivery != node.InDoubt || time.Since(began) != time.Second {
				t.Errorf("after %v: %+v", time.Since(began), v)
			}
		}
		w.close()
	})
}

func TestAServerThatSaysSomethingUnaskedIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, server := pipe(t)
		_, _ = io.WriteString(server, "-ERR the server is about to close this connection\r\n")
		synctest.Wait()
		if !w.spent.Load() {
			t.Error("the connection is still used")
		}
		w.close()
	})
}

func TestACallWhoseScriptIsMissingIsSentAgainBeforeTheConnectionIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, server := pipe(t)
		go func() { _, _ = io.Copy(io.Discard, server) }()
		a := newAnswers()
		w.send([]*node.Call{call(a, node.Release, "x", "a")}, false)
		_, _ = io.WriteString(server, "-NOSCRIPT No matching script\r\n")
		go w.close()
		synctest.Wait()
		_, _ = io.WriteString(server, ":1\r\n")
		if v := a.next(t); v.Verdict != node.Granted {
			t.Errorf("%+v", v)
		}
	})
}

func TestWire_LaterCallsDoNotPostponeTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, server := pipe(t)
		go func() { _, _ = io.Copy(io.Discard, server) }()
		for range 2 {
			w.send([]*node.Call{call(nil, node.Verify, "x", "a")}, false)
			time.Sleep(600 * time.Millisecond)
		}
		if !w.spent.Load() {
			t.Error("the connection is still in use after the timeout of its first call")
		}
		w.close()
	})
}

// The first acquire asks for another slot than the second, so sending it again would move the granted permit.
func TestWire_DoesNotResendSupersededAcquire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, server := pipe(t)
		go func() { _, _ = io.Copy(io.Discard, server) }()
		var calls []*node.Call
		for slot, holder := range []string{"a", "b", "a"} {
			c := call(nil, node.Acquire, "x", holder)
			c.Op.Primitive, c.Op.Permits, c.Op.Slot, c.Op.Exact = node.Semaphore, 3, slot, true
			calls = append(calls, c)
		}
		w.send(calls, false)
		_, _ = io.WriteString(server, "-NOSCRIPT\r\n-NOSCRIPT\r\n*3\r\n:1\r\n:7\r\n:2\r\n")
		go w.close()
		synctest.Wait()
		_, _ = io.WriteString(server, "*3\r\n:1\r\n:8\r\n:1\r\n")
		time.Sleep(time.Minute)
		for i, want := range []node.Verdict{node.Refused, node.Granted, node.Granted} {
			if v, _ := calls[i].Vote(); v.Verdict != want {
				t.Errorf("call %d: %+v, want %v", i, v, want)
			}
		}
	})
}
