//go:build unix

package main

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// cliProcess is a redlock subprocess.
type cliProcess struct {
	t      *testing.T
	cmd    *exec.Cmd
	stdout bytes.Buffer
	stderr redistest.Log
	ended  chan error
}

// start starts redlock with the nodes in its environment. It does not outlive the test.
func start(t *testing.T, nodes []string, args ...string) *cliProcess {
	t.Helper()
	return startWithEnv(t, nil, nodes, args...)
}

// startWithEnv is like start, with additional environment variables.
func startWithEnv(t *testing.T, env, nodes []string, args ...string) *cliProcess {
	t.Helper()
	r := &cliProcess{t: t, cmd: redlockCommand(nodes, args...)}
	r.cmd.Env = append(r.cmd.Env, env...)
	r.cmd.Stdin = strings.NewReader("from stdin")
	r.cmd.Stdout, r.cmd.Stderr = &r.stdout, &r.stderr
	r.start()
	return r
}

// redlockCommand prepares a redlock subprocess. GORACE shortens the race detector's one-second sleep at exit.
func redlockCommand(nodes []string, args ...string) *exec.Cmd {
	if len(args) > 0 && args[0] == "run" { // tolerate a busy machine
		args = append([]string{"run", "--node-timeout", "3s"}, args[1:]...)
	}
	cmd := exec.Command(program(redlockName), args...)
	cmd.Env = append(os.Environ(), nodesVariable+"="+strings.Join(nodes, ","), "GORACE=atexit_sleep_ms=20")
	cmd.Env = append(cmd.Env, "REDLOCK_SOAK=") // redlock would warn about it
	return cmd
}

func (r *cliProcess) start() {
	r.t.Helper()
	r.cmd.WaitDelay = 5 * time.Second // a leftover process may keep a pipe open
	if err := r.cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	r.ended = make(chan error, 1)
	go func() { r.ended <- r.cmd.Wait() }()
	r.t.Cleanup(func() { _ = r.cmd.Process.Kill() })
}

// wait returns the exit code as a shell would report it.
func (r *cliProcess) wait() int {
	r.t.Helper()
	select {
	case err := <-r.ended:
		var exit *exec.ExitError
		if err != nil && !errors.As(err, &exit) {
			r.t.Fatal(err)
		}
		if status, ok := r.cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() {
			return exitSignal + int(status.Signal())
		}
		return r.cmd.ProcessState.ExitCode()
	case <-time.After(30 * time.Second):
		r.t.Fatal("redlock does not end")
		return 0
	}
}

// expect is like expectText, and also checks the number of lines on stderr.
func (r *cliProcess) expect(code, lines int, text string) {
	r.t.Helper()
	r.expectText(code, text)
	if stderr := r.stderr.String(); strings.Count(stderr, "\n") != lines {
		r.t.Errorf("stderr %q is not of %d lines", stderr, lines)
	}
}

// expectText checks the exit code, that stderr contains text, and that each line has the program's prefix.
func (r *cliProcess) expectText(code int, text string) {
	r.t.Helper()
	got := r.wait()
	stderr := r.stderr.String()
	if got != code || !strings.Contains(stderr, text) {
		r.t.Errorf("exit code %d, stderr %q; want %d, with %q", got, stderr, code, text)
	}
	for line := range strings.Lines(stderr) {
		if !strings.HasPrefix(line, "redlock: ") || strings.Count(line, "redlock: ") > 1 {
			r.t.Errorf("line %q does not begin with the program's name, once", line)
		}
	}
}

// tempPath returns a temporary path, both plain and quoted for the shell.
func tempPath(t *testing.T, name string) (path, quoted string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), name)
	return path, "'" + path + "'"
}

func exists(path string) func() bool {
	return func() bool {
		_, err := os.Stat(path)
		return err == nil
	}
}

// awaitFree waits until no node has a key of the lock.
func awaitFree(t *testing.T, servers []*redistest.Server, name string) {
	t.Helper()
	redistest.Eventually(t, "lock "+name+" is free", func() bool {
		for _, s := range servers {
			if len(s.Keys("lock:"+name)) > 0 {
				return false
			}
		}
		return true
	})
}

func writeFile(t *testing.T, path, content string, mode os.FileMode) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), mode); err != nil {
		t.Fatal(err)
	}
}

func countClients(t *testing.T, s *redistest.Server) int {
	t.Helper()
	info, err := s.DB.Info(t.Context(), "clients").Result()
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(info, "connected_clients:")
	n, err := strconv.Atoi(strings.TrimSpace(strings.SplitN(rest, "\n", 2)[0]))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// startMasters starts three masters, sets REDLOCK_NODES, and opens a client.
func startMasters(t *testing.T) ([]*redistest.Server, *redlock.Client) {
	t.Helper()
	servers := redistest.Start(t, 3)
	t.Setenv(nodesVariable, strings.Join(redistest.URLs(servers), ","))
	client, err := redlock.Open(redistest.URLs(servers), redlock.WithLabel("web-3"), redlock.WithLogger(slog.New(slog.DiscardHandler)),
		redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(3*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	// An acquire returns at a quorum, and would miss a new master whose quarantine is still unresolved.
	if err := mustAcquire(t, client.Mutex("deploy", redlock.WithTTL(5*time.Second))).Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, s := range servers {
		redistest.Eventually(t, s.Addr+" votes", func() bool {
			return node.Record(s.DB.Get(t.Context(), node.RecordKey("lock")).Val()).Votes()
		})
	}
	return servers, client
}

func mustAcquire(t *testing.T, l redlock.Locker) *redlock.Lease {
	t.Helper()
	lease, err := l.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return lease
}

// expectOutput runs redlock, checks its exit code, and matches its output against want with runs of spaces collapsed.
// It returns stdout. The long node timeout tolerates a busy machine.
func expectOutput(t *testing.T, code int, want string, args ...string) string {
	t.Helper()
	args = slices.Insert(args, 1, "--node-timeout", "3s")
	got, stdout, stderr := runInProcess(args...)
	if got != code || !regexp.MustCompile(want).MatchString(regexp.MustCompile(` +`).ReplaceAllString(stdout+stderr, " ")) {
		t.Errorf("redlock %s: exit code %d, want %d and %q:\n%s%s", strings.Join(args, " "), got, code, want, stdout, stderr)
	}
	return stdout
}

// holdLock starts redlock run with args and returns once it holds the lock. Calling end releases it.
func holdLock(t *testing.T, nodes []string, args ...string) (end func()) {
	t.Helper()
	held, touch := tempPath(t, "held")
	on, goOn := tempPath(t, "on")
	args = append([]string{"run", "--wait", "0"}, args...)
	r := start(t, nodes, append(args, "--", "sh", "-c", "touch "+touch+"; until [ -e "+goOn+" ]; do sleep 0.02; done")...)
	redistest.Eventually(t, "the command runs: "+strings.Join(args, " "), exists(held))
	return func() {
		t.Helper()
		writeFile(t, on, "", 0o600)
		r.expect(0, 0, "")
	}
}

// tryLock runs true(1) under the lock that args select, without waiting.
func tryLock(t *testing.T, nodes []string, args ...string) *cliProcess {
	t.Helper()
	return start(t, nodes, append(append([]string{"run", "--wait", "0"}, args...), "--", "true")...)
}

// expectNoWrites checks that a file has stopped growing.
func expectNoWrites(t *testing.T, path string) {
	t.Helper()
	before := fileSize(t, path)
	time.Sleep(200 * time.Millisecond)
	if after := fileSize(t, path); after != before {
		t.Errorf("the stamps go on: %d bytes, then %d", before, after)
	}
}

func fileSize(t *testing.T, path string) int64 {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	return info.Size()
}
