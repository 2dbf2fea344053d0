// Package redistest starts real redis-server processes for tests.
package redistest

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// Require skips the test if redis-server is missing. If REDLOCK_REQUIRE_REDIS is set, as in CI, the test fails instead.
func Require(tb testing.TB) {
	tb.Helper()
	RequireUnix(tb, "real servers")
	Tool(tb, "redis-server")
}

// RequireUnix skips the test on Windows, which lacks what it needs.
func RequireUnix(tb testing.TB, what string) {
	tb.Helper()
	if runtime.GOOS == "windows" {
		tb.Skip("this test needs Unix for " + what)
	}
}

// Tool is like [Require] for any program. Both also skip the test under -short.
func Tool(tb testing.TB, name string) {
	tb.Helper()
	if testing.Short() {
		tb.Skip("this test needs real servers, and -short leaves these out")
	}
	if _, err := exec.LookPath(name); err != nil {
		Missing(tb, name)
	}
}

// Missing skips the test for lack of a dependency, or fails it if REDLOCK_REQUIRE_REDIS is set, as in CI.
func Missing(tb testing.TB, what string) {
	tb.Helper()
	if os.Getenv("REDLOCK_REQUIRE_REDIS") != "" {
		tb.Fatalf("%s is not installed, and REDLOCK_REQUIRE_REDIS is set", what)
	}
	tb.Skipf("install %s to run this test", what)
}

// Server is one redis-server process, by default without persistence.
type Server struct {
	Addr string
	DB   *redis.Client // for the test's own commands

	tb      testing.TB
	wrapper []string // command prefix, such as "ip netns exec NAME"
	args    []string
	config  string // the path of its configuration file, if any
	cmd     *Process

	frozen atomic.Bool
}

// Start starts n servers with the given arguments on free loopback ports and waits until they are up. They are killed
// when the test finishes.
func Start(tb testing.TB, n int, args ...string) []*Server {
	tb.Helper()
	Require(tb)
	servers := make([]*Server, n)
	for i := range servers {
		servers[i] = StartAt(tb, "127.0.0.1:"+FreePort(tb), nil, args...)
	}
	for _, s := range servers {
		s.WaitUp()
	}
	return servers
}

// StartAt starts a server on addr without waiting for it. The optional wrapper is prepended to its command line.
func StartAt(tb testing.TB, addr string, wrapper []string, args ...string) *Server {
	tb.Helper()
	s := newServer(tb, addr)
	s.wrapper, s.args = wrapper, args
	s.Restart()
	return s
}

// StartConfigured starts a server from a configuration file with the given lines, and waits until it is up. It keeps
// that file and its data directory across restarts.
func StartConfigured(tb testing.TB, lines string, args ...string) *Server {
	tb.Helper()
	Require(tb)
	dir, port := tb.TempDir(), FreePort(tb)
	s := newServer(tb, "127.0.0.1:"+port)
	s.config, s.args = filepath.Join(dir, "redis.conf"), args
	if err := os.WriteFile(s.config, fmt.Appendf(nil, "bind 127.0.0.1\nport %s\ndir %q\n%s\n", port, dir, lines), 0o600); err != nil {
		tb.Fatal(err)
	}
	s.Restart()
	s.WaitUp()
	return s
}

// newServer returns a server that has no process yet.
func newServer(tb testing.TB, addr string) *Server {
	tb.Helper()
	s := &Server{Addr: addr, tb: tb}
	s.DB = redis.NewClient(&redis.Options{Addr: addr, MaxRetries: -1, DialTimeout: time.Second, ReadTimeout: 5 * time.Second})
	tb.Cleanup(func() {
		_ = s.DB.Close()
		s.Kill()
	})
	return s
}

// Restart starts the server again after [Server.Kill]. It has no data, unless it is from [StartConfigured].
func (s *Server) Restart() {
	s.tb.Helper()
	args := []string{"redis-server", s.config}
	if s.config == "" {
		host, port, _ := net.SplitHostPort(s.Addr)
		args = []string{"redis-server", "--bind", host, "--port", port, "--save", "", "--appendonly", "no", "--dir", s.tb.TempDir()}
	}
	args = slices.Concat(s.wrapper, args, requiredArgs(version()), supportedArgs(s.args))
	s.cmd = StartProcess(s.tb, exec.Command(args[0], args[1:]...))
}

// Reboot kills the server, starts it with further arguments, which override earlier ones, and waits until it is up.
func (s *Server) Reboot(args ...string) {
	s.tb.Helper()
	s.Kill()
	s.args = slices.Concat(s.args, args)
	s.Restart()
	s.WaitUp()
}

// EditConfig changes the configuration file of a server from [StartConfigured].
func (s *Server) EditConfig(edit func(text string) string) {
	s.tb.Helper()
	text, err := os.ReadFile(s.config)
	if err == nil {
		err = os.WriteFile(s.config, []byte(edit(string(text))), 0o600)
	}
	if err != nil {
		s.tb.Fatal(err)
	}
}

// WaitUp waits until the server replies to PING, if only with an authentication error. See [Process.WaitUp].
func (s *Server) WaitUp() {
	s.tb.Helper()
	s.cmd.WaitUp(func() bool {
		if !IsListening(s.Addr) { // go-redis would log its failed dials
			return false
		}
		err := s.DB.Ping(context.Background()).Err()
		return err == nil || strings.HasPrefix(err.Error(), "NOAUTH") || strings.HasPrefix(err.Error(), "WRONGPASS")
	})
}

// Kill sends SIGKILL to the server, if it is running, and waits for it to exit.
func (s *Server) Kill() {
	if s.cmd != nil {
		s.cmd.Kill()
		s.cmd = nil
		s.frozen.Store(false)
	}
}

// URLs returns the servers' URLs.
func URLs(servers []*Server) []string {
	urls := make([]string, len(servers))
	for i, s := range servers {
		urls[i] = fmt.Sprintf("redis://%s/0", s.Addr)
	}
	return urls
}

// Keys returns the server's keys that match the pattern.
func (s *Server) Keys(pattern string) []string {
	s.tb.Helper()
	ctx := context.Background()
	it := s.DB.Scan(ctx, 0, pattern, 1000).Iterator()
	keys := slices.Collect(it.Vals(ctx))
	if err := it.Err(); err != nil {
		s.tb.Fatalf("SCAN on %s: %v", s.Addr, err)
	}
	return keys
}

// Calls returns how often the server has run a command.
func (s *Server) Calls(command string) (calls int) {
	s.tb.Helper()
	info, err := s.DB.Info(context.Background(), "commandstats").Result()
	if err != nil {
		s.tb.Fatal(err)
	}
	if _, rest, ok := strings.Cut(info, "cmdstat_"+command+":"); ok {
		_, _ = fmt.Sscanf(rest, "calls=%d", &calls)
	}
	return calls
}

// Socket returns a temporary path for a Unix socket. Paths under tb.TempDir can exceed the length limit.
func Socket(tb testing.TB) string {
	tb.Helper()
	dir, err := os.MkdirTemp("", "redlock") //nolint:usetesting // too long a path
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = os.RemoveAll(dir) })
	return filepath.Join(dir, "s")
}

// waitTimeout is generous, so that tests pass on slow machines.
const waitTimeout = 30 * time.Second

// Eventually polls ok until it returns true, and fails the test after 30 seconds.
func Eventually(tb testing.TB, what string, ok func() bool) {
	tb.Helper()
	for deadline := time.Now().Add(waitTimeout); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			tb.Fatalf("waited for %v, but this did not happen: %s", waitTimeout, what)
		}
	}
}
