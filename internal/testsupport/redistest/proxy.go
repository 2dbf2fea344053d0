package redistest

import (
	"net"
	"sync"
	"testing"
	"time"
)

// A SlowProxy is a TCP proxy that delays traffic in both directions. Data in flight is delivered even if the sender has
// closed its connection.
type SlowProxy struct {
	Addr string

	mu      sync.Mutex
	delay   time.Duration
	pending *sync.WaitGroup // undelivered chunks read since the last Set
}

// NewSlowProxy starts a proxy to target, initially without delay. It stops when the test finishes.
func NewSlowProxy(tb testing.TB, target string) *SlowProxy {
	tb.Helper()
	return NewBalancer(tb, func() string { return target })
}

// NewBalancer is like [NewSlowProxy], but calls pick for the target of each new connection. The calls are sequential.
func NewBalancer(tb testing.TB, pick func() string) *SlowProxy {
	tb.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	p := &SlowProxy{Addr: l.Addr().String(), pending: &sync.WaitGroup{}}
	var wg sync.WaitGroup
	tb.Cleanup(func() {
		_ = l.Close()
		wg.Wait()
	})
	wg.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", pick())
			if err != nil {
				_ = client.Close()
				continue
			}
			wg.Go(func() { p.forward(server, client) })
			wg.Go(func() { p.forward(client, server) })
		}
	})
	return p
}

// RoundRobin returns an address whose connections go to the servers in turn.
func RoundRobin(tb testing.TB, servers ...*Server) string {
	tb.Helper()
	next := 0
	return NewBalancer(tb, func() string {
		next++
		return servers[next%len(servers)].Addr
	}).Addr
}

// Set changes the delay. It returns a function that waits until everything read before has been delivered.
func (p *SlowProxy) Set(d time.Duration) (deliver func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := p.pending
	p.delay, p.pending = d, &sync.WaitGroup{}
	return before.Wait
}

// forward copies one direction of a connection, delaying each chunk.
func (p *SlowProxy) forward(to, from net.Conn) {
	type chunk struct {
		at      time.Time
		data    []byte
		pending *sync.WaitGroup
	}
	chunks := make(chan chunk, 10_000)
	go func() {
		defer close(chunks)
		for {
			buf := make([]byte, 64<<10)
			n, err := from.Read(buf)
			p.mu.Lock()
			c := chunk{time.Now().Add(p.delay), buf[:n], p.pending}
			c.pending.Add(1)
			p.mu.Unlock()
			chunks <- c
			if err != nil {
				return
			}
		}
	}()
	for c := range chunks {
		time.Sleep(time.Until(c.at))
		_, _ = to.Write(c.data)
		c.pending.Done()
	}
	if t, ok := to.(interface{ CloseWrite() error }); ok {
		_ = t.CloseWrite()
	}
	time.AfterFunc(time.Second, func() { _ = to.Close() })
}
