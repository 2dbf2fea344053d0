package redistest

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"time"

	redigo "github.com/gomodule/redigo/redis"
)

// SlowServer is an in-memory server that replies to every command with 1, after a delay. It works in a synctest bubble.
// The zero value has no delay.
type SlowServer struct {
	delay        atomic.Int64
	stalledUntil atomic.Int64 // in Unix nanoseconds
	dials        atomic.Int32
}

// SetDelay sets how long each of the following commands takes.
func (s *SlowServer) SetDelay(d time.Duration) { s.delay.Store(int64(d)) }

// Stall holds back all replies for d. It does not block.
func (s *SlowServer) Stall(d time.Duration) { s.stalledUntil.Store(time.Now().Add(d).UnixNano()) }

// Dials returns the number of connections so far.
func (s *SlowServer) Dials() int { return int(s.dials.Load()) }

// Dial returns a new connection. It is a Dialer for go-redis.
func (s *SlowServer) Dial(context.Context, string, string) (net.Conn, error) {
	s.dials.Add(1)
	client, server := net.Pipe()
	go s.serve(server)
	return client, nil
}

func (s *SlowServer) serve(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	for in := redigo.NewConn(conn, 0, 0); ; {
		command, err := redigo.Values(in.Receive())
		if err != nil {
			return
		}
		time.Sleep(time.Duration(s.delay.Load()))
		time.Sleep(time.Until(time.Unix(0, s.stalledUntil.Load())))
		_ = conn.SetWriteDeadline(time.Now().Add(time.Minute)) // go-redis may leave a failed login open
		if _, err := io.WriteString(conn, replyTo(command)); err != nil {
			return
		}
	}
}

const granted = ":1\r\n"

// replyTo returns a reply that lets a login succeed, and grants every operation.
func replyTo(command []any) string {
	switch strings.ToLower(fmt.Sprintf("%s", command[0])) {
	case "hello", "client", "info", "subscribe":
		return "-ERR unknown command\r\n"
	case "ping":
		return "+PONG\r\n"
	case "command":
		return "*0\r\n"
	default:
		return granted
	}
}
