package redistest

import (
	"errors"
	"io"
	"net"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"
)

// Packages are tested in parallel, and a killed server must get its port back, so each process reserves a block of
// ports by listening on the first one. The blocks lie below the ephemeral range.
const (
	firstPort = 10_000
	lastPort  = 20_000
	blockSize = 500
	busOffset = 10_000 // from the port of a cluster node to that of its bus
)

var ports struct {
	mu    sync.Mutex
	block net.Listener // on the first port, until the process ends
	first int
	next  int // the offset to try next
}

// FreePort returns an unused port from the block reserved for this process. It is safe for concurrent use.
func FreePort(tb testing.TB) string {
	tb.Helper()
	ports.mu.Lock()
	defer ports.mu.Unlock()
	for port := firstPort; ports.block == nil && port < lastPort; port += blockSize {
		ports.block, ports.first = tryListen(port), port
	}
	if ports.block == nil {
		tb.Fatal("all blocks of ports are taken: wait until other tests have ended")
	}
	for range blockSize {
		ports.next = ports.next%(blockSize-1) + 1
		if port := ports.first + ports.next; isFree(port) && isFree(port+busOffset) {
			return strconv.Itoa(port)
		}
	}
	tb.Fatal("all ports of this process are taken: start fewer servers")
	return ""
}

// isFree reports whether a server can listen on port.
func isFree(port int) bool {
	l := tryListen(port)
	if l == nil {
		return false
	}
	_ = l.Close()
	// If another goroutine has forked meanwhile, its child keeps the listener open until it calls exec.
	conn, err := net.Dial("tcp", l.Addr().String())
	if err == nil {
		_ = conn.Close()
	}
	return err != nil
}

// tryListen returns nil if the port is in use.
func tryListen(port int) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
	if err != nil {
		return nil
	}
	return l
}

// IsListening reports whether a server accepts TCP connections at addr. It waits for the server to close the probe
// connection, which a test that counts connections would otherwise see.
func IsListening(addr string) bool {
	conn, err := net.DialTimeout("tcp", addr, time.Second)
	if err != nil {
		return false
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.CloseWrite()
	}
	_, err = io.Copy(io.Discard, conn)
	return !errors.Is(err, os.ErrDeadlineExceeded)
}
