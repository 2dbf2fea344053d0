//go:build compat

package outages

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// link is the network between one client and a real server.
//
// It works in virtual time too. It reads from the server only while a reply is due, which holds the clock of a synctest
// bubble, and all its other waits are on timers and channels. In return, it delivers no pub/sub messages.
type link struct {
	server string

	mu       sync.Mutex
	fault    fault
	resumeAt time.Time    // the end of the last stall
	conns    []net.Conn   // of the client
	listener net.Listener // nil unless the client connects through a socket
}

// dial is the Dialer of a go-redis client.
func (l *link) dial(context.Context, string, string) (net.Conn, error) {
	if l.current().refuses {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	near, far := net.Pipe()
	go l.relay(far)
	return lateConn{near}, nil
}

// lateConn times out a moment after its deadline. In virtual time, it would otherwise race with the timer of a round.
type lateConn struct{ net.Conn }

func (c lateConn) SetReadDeadline(t time.Time) error {
	if !t.IsZero() {
		t = t.Add(roundTrip)
	}
	return c.Conn.SetReadDeadline(t)
}

// listen returns an address for a client that has no Dialer. It needs real time.
func (l *link) listen() string {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	l.listener = listener
	go func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			go l.relay(c)
		}
	}()
	return listener.Addr().String()
}

func (l *link) current() fault {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.fault
}

// replyTime returns when the reply to a request that is sent now arrives.
func (l *link) replyTime() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Now().Add(max(0, time.Until(l.resumeAt)) + max(l.fault.delay, roundTrip))
}

func (l *link) set(f fault) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.resumeAt = time.Now().Add(f.stall)
	if l.fault = f; !f.refuses {
		return
	}
	// The listener is closed first, because a client redials as soon as it loses its connection.
	if l.listener != nil {
		_ = l.listener.Close()
	}
	for _, c := range l.conns {
		_ = c.Close()
	}
}

// relay serves one connection until it is closed.
func (l *link) relay(client net.Conn) {
	l.mu.Lock()
	l.conns = append(l.conns, client)
	l.mu.Unlock()
	server := must(net.Dial("tcp", l.server))
	defer server.Close()
	type reply struct {
		frame []byte
		due   time.Time
	}
	replies := make(chan reply, 4096) // more than a client has in flight
	defer close(replies)
	go func() {
		for r := range replies {
			time.Sleep(time.Until(r.due))
			_, _ = client.Write(r.frame)
		}
	}()
	for requests, responses := bufio.NewReader(client), bufio.NewReader(server); ; {
		frame, err := readFrame(requests)
		if err != nil {
			return
		}
		if !l.current().hangs {
			must(server.Write(frame))
			replies <- reply{readReply(responses), l.replyTime()}
		}
	}
}

// readReply returns the next frame that is no pub/sub message.
func readReply(r *bufio.Reader) []byte {
	for {
		if frame := must(readFrame(r)); !bytes.HasPrefix(frame[1:], []byte("3\r\n$7\r\nmessage\r\n")) {
			return frame
		}
	}
}

// readFrame returns the bytes of one value in RESP2.
func readFrame(r *bufio.Reader) ([]byte, error) {
	frame, err := r.ReadBytes('\n')
	if err != nil {
		return nil, err
	}
	n, _ := strconv.Atoi(string(bytes.TrimSpace(frame[1:])))
	switch {
	case frame[0] == '$' && n >= 0:
		text := make([]byte, n+len("\r\n"))
		_, err = io.ReadFull(r, text)
		frame = append(frame, text...)
	case frame[0] == '*':
		for ; n > 0 && err == nil; n-- {
			var element []byte
			element, err = readFrame(r)
			frame = append(frame, element...)
		}
	}
	return frame, err
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
