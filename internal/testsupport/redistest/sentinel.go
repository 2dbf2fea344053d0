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

// StartSentinel starts a Sentinel for these masters, which it calls m0, m1 and so on. It needs no other Sentinel to
// decide. It ends with the test.
func StartSentinel(tb testing.TB, masters ...*Server) (addr string, sentinel *redis.SentinelClient) {
	tb.Helper()
	s := StartSentinelServer(tb, masters...)
	sentinel = redis.NewSentinelClient(&redis.Options{Addr: s.Addr})
	tb.Cleanup(func() { _ = sentinel.Close() })
	return s.Addr, sentinel
}

// StartSentinelServer is StartSentinel for a Sentinel that the test freezes or kills. It cannot be restarted.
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
