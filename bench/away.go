package main

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// moveAway puts a link in front of each server, so that a round trip takes about trip. It returns the round trip that it
// has measured. The links end with the servers.
func (m *masters) moveAway(ctx context.Context, trip time.Duration) (measured time.Duration, err error) {
	var delay atomic.Int64
	for _, s := range m.servers {
		link, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
		if err != nil {
			return 0, err
		}
		go func() {
			<-s.exited
			_ = link.Close()
		}()
		go lead(ctx, link, s.addr, &delay)
		s.addr = link.Addr().String()
	}
	// The link and its timer take time themselves, so the delay is corrected by what a round trip really takes.
	for range 3 {
		delay.Add(int64(trip - measured))
		if measured, err = roundTrip(ctx, m.servers[0].addr, min(200, int(time.Second/trip))); err != nil {
			return 0, err
		}
	}
	return measured, nil
}

// roundTrip returns the median time of n PINGs.
func roundTrip(ctx context.Context, addr string, n int) (median time.Duration, err error) {
	client := redis.NewClient(&redis.Options{Addr: addr})
	took := make([]time.Duration, n)
	for i := 0; i < n && err == nil; i++ {
		start := time.Now()
		err = client.Ping(ctx).Err()
		took[i] = time.Since(start)
	}
	slices.Sort(took)
	return took[n/2], errors.Join(err, client.Close())
}

// lead connects everybody who comes with the server. Requests are delayed by delay ns, and replies not at all.
func lead(ctx context.Context, link net.Listener, addr string, delay *atomic.Int64) {
	for {
		near, err := link.Accept()
		if err != nil {
			return
		}
		far, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
		if err != nil {
			_ = near.Close()
			continue
		}
		go carry(near, far, new(atomic.Int64))
		go carry(far, near, delay)
	}
}

// carry passes on everything from one connection to another, until one of them ends.
func carry(to, from net.Conn, delay *atomic.Int64) {
	type piece struct {
		data []byte
		due  time.Time
	}
	timer, err := newPreciseTimer()
	if err != nil {
		_ = to.Close() // the client then reports the failure
		return
	}
	pieces := make(chan piece, 1024)
	go func() {
		defer timer.close()
		defer func() { _ = to.Close() }()
		for p := range pieces {
			timer.sleep(time.Until(p.due))
			_, _ = to.Write(p.data) // fails if the other side has ended, which its reader notices
		}
	}()
	defer close(pieces)
	data := make([]byte, 32<<10)
	for {
		n, err := from.Read(data)
		if err != nil {
			return
		}
		pieces <- piece{bytes.Clone(data[:n]), time.Now().Add(time.Duration(delay.Load()))}
	}
}
