package redistest

import (
	"context"
	"io"
	"net"
	"sync"
	"time"

	redigo "github.com/gomodule/redigo/redis"
)

// MeteredServer replies like a [SlowServer], but is some distance away, and all its connections share one capacity.
type MeteredServer struct {
	RoundTrip time.Duration
	Cost      time.Duration // of one script

	mu        sync.Mutex
	busyUntil time.Time
}

// Dial returns a new connection, which lasts for a minute. It is a Dialer for go-redis.
func (s *MeteredServer) Dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	replies := make(chan timedReply, 1024) // more than a client has in flight
	go func() {
		defer close(replies)
		in := redigo.NewConn(server, 0, 0)
		for command, err := redigo.Values(in.Receive()); err == nil; command, err = redigo.Values(in.Receive()) {
			replies <- s.run(command)
		}
	}()
	go func() {
		for r := range replies {
			time.Sleep(time.Until(r.due))
			_, _ = io.WriteString(server, r.text)
		}
	}()
	time.AfterFunc(time.Minute, func() { _ = server.Close() }) // go-redis may leave a failed login open
	return client, nil
}

type timedReply struct {
	text string
	due  time.Time
}

func (s *MeteredServer) run(command []any) timedReply {
	s.mu.Lock()
	defer s.mu.Unlock()
	reply, wait := replyTo(command), max(0, time.Until(s.busyUntil))
	if reply == granted {
		wait += s.Cost
	}
	s.busyUntil = time.Now().Add(wait)
	return timedReply{reply, s.busyUntil.Add(s.RoundTrip)}
}
