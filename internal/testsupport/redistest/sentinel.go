package redistest

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

// StartSentinel starts a Sentinel that monitors the masters as m0, m1 and so on, with a quorum of one. It stops when
// the test finishes.
func StartSentinel(tb testing.TB, masters ...*Server) (addr string, sentinel *redis.SentinelClient) {
	tb.Helper()
	s := StartSentinelServer(tb, masters...)
	sentinel = redis.NewSentinelClient(&redis.Options{Addr: s.Addr})
	tb.Cleanup(func() { _ = sentinel.Close() })
	return s.Addr, sentinel
}

// StartSentinelServer is like [StartSentinel] but returns a server that can be frozen or killed, though not restarted.
func StartSentinelServer(tb testing.TB, masters ...*Server) *Server {
	tb.Helper()
	Require(tb)
	port := FreePort(tb)
	var conf strings.Builder
	fmt.Fprintf(&conf, "bind 127.0.0.1\nport %s\n", port)
	for i, m := range masters {
		host, port, _ := net.SplitHostPort(m.Addr)
		fmt.Fprintf(&conf, "sentinel monitor m%d %s %s 1\n", i, host, port)
	}
	file := filepath.Join(tb.TempDir(), "sentinel.conf")
	if err := os.WriteFile(file, []byte(conf.String()), 0o600); err != nil {
		tb.Fatal(err)
	}
	s := newServer(tb, "127.0.0.1:"+port)
	s.cmd = exec.Command("redis-server", file, "--sentinel")
	if err := s.cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	s.WaitUp()
	return s
}
