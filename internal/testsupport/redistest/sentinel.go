package redistest

import (
	"fmt"
	"net"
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

// StartSentinelServer is like [StartSentinel] but returns a server that can be frozen or killed.
func StartSentinelServer(tb testing.TB, masters ...*Server) *Server {
	tb.Helper()
	var conf strings.Builder
	for i, m := range masters {
		host, port, _ := net.SplitHostPort(m.Addr)
		fmt.Fprintf(&conf, "sentinel monitor m%d %s %s 1\n", i, host, port)
	}
	return StartConfigured(tb, conf.String(), "--sentinel")
}
