//go:build unix

// Package clitest runs the redlock command in tests.
package clitest

import (
	"bytes"
	"context"
	"errors"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/supervise"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// Process is a redlock subprocess.
type Process struct {
	T      *testing.T
	Cmd    *exec.Cmd
	Stdout bytes.Buffer
	Stderr redistest.Log
	Ended  chan error
}

// Start starts redlock with the nodes in its environment. It does not outlive the test.
func Start(t *testing.T, nodes []string, args ...string) *Process {
	t.Helper()
	return StartWithEnv(t, nil, nodes, args...)
}

// StartWithEnv is like Start, with additional environment variables.
func StartWithEnv(t *testing.T, variables, nodes []string, args ...string) *Process {
	t.Helper()
	r := &Process{T: t, Cmd: Command(nodes, args...)}
	r.Cmd.Env = append(r.Cmd.Env, variables...)
	r.Cmd.Stdin = strings.NewReader("from stdin")
	r.Cmd.Stdout, r.Cmd.Stderr = &r.Stdout, &r.Stderr
	r.Start()
	return r
}

// Command prepares a redlock subprocess. GORACE shortens the race detector's one-second sleep at exit.
func Command(nodes []string, args ...string) *exec.Cmd {
	if len(args) > 0 && args[0] == "run" { // tolerate a busy machine
		args = append([]string{"run", "--node-timeout", "3s"}, args[1:]...)
	}
	cmd := exec.Command(Program(RedlockName), args...)
	cmd.Env = append(os.Environ(), env.Nodes+"="+strings.Join(nodes, ","), "GORACE=atexit_sleep_ms=20")
	return cmd
}

// Script prepares a shell that runs text in dir, and stops at the first failure. Its PATH begins with redlock and dir.
func Script(dir string, nodes []string, text string) *exec.Cmd {
	cmd := exec.Command("sh", "-ec", text)
	cmd.Dir, cmd.Env = dir, Command(nodes).Env
	cmd.Env = append(cmd.Env, "PATH="+programs+":"+dir+":"+os.Getenv("PATH"), "REDLOCK_NODE_TIMEOUT=3s")
	return cmd
}

// Start starts the process, which does not outlive the test.
func (r *Process) Start() {
	r.T.Helper()
	r.Cmd.WaitDelay = 5 * time.Second // a leftover process may keep a pipe open
	if err := r.Cmd.Start(); err != nil {
		r.T.Fatal(err)
	}
	r.Ended = make(chan error, 1)
	go func() { r.Ended <- r.Cmd.Wait() }()
	r.T.Cleanup(func() { _ = r.Cmd.Process.Kill() })
}

// Wait returns the exit code as a shell would report it. It fails the test after a minute.
func (r *Process) Wait() int {
	r.T.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return r.WaitContext(ctx)
}

// WaitContext is like Wait, but fails the test when ctx is done.
func (r *Process) WaitContext(ctx context.Context) int {
	r.T.Helper()
	select {
	case err := <-r.Ended:
		var exit *exec.ExitError
		if err != nil && !errors.As(err, &exit) {
			r.T.Fatal(err)
		}
		if status, ok := r.Cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() {
			return supervise.ExitSignal + int(status.Signal())
		}
		return r.Cmd.ProcessState.ExitCode()
	case <-ctx.Done():
		r.T.Fatal("redlock does not end")
		return 0
	}
}

// Expect is like ExpectText, and also checks the number of lines on stderr.
func (r *Process) Expect(code, lines int, text string) {
	r.T.Helper()
	r.ExpectText(code, text)
	if stderr := r.Stderr.String(); strings.Count(stderr, "\n") != lines {
		r.T.Errorf("stderr %q is not of %d lines", stderr, lines)
	}
}

// ExpectText checks the exit code, that stderr contains text, and that each line has the program's prefix.
func (r *Process) ExpectText(code int, text string) {
	r.T.Helper()
	got := r.Wait()
	stderr := r.Stderr.String()
	if got != code || !strings.Contains(stderr, text) {
		r.T.Errorf("exit code %d, stderr %q; want %d, with %q", got, stderr, code, text)
	}
	for line := range strings.Lines(stderr) {
		if !strings.HasPrefix(line, "redlock: ") || strings.Count(line, "redlock: ") > 1 {
			r.T.Errorf("line %q does not begin with the program's name, once", line)
		}
	}
}

// TempPath returns a temporary path, both plain and quoted for the shell.
func TempPath(t *testing.T, name string) (path, quoted string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), name)
	return path, "'" + path + "'"
}

// Exists returns a test of whether a file exists.
func Exists(path string) func() bool {
	return func() bool {
		_, err := os.Stat(path)
		return err == nil
	}
}

// AwaitFree waits until no node has a key of the lock.
func AwaitFree(t *testing.T, servers []*redistest.Server, name string) {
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

// WriteFile writes a file, or fails the test.
func WriteFile(t *testing.T, path, content string, mode os.FileMode) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), mode); err != nil {
		t.Fatal(err)
	}
}

// WriteScript writes an executable shell script, or fails the test.
func WriteScript(t *testing.T, path, text string) {
	t.Helper()
	syscall.ForkLock.RLock() // a concurrent fork would keep the file open for writing, and executing it would fail
	defer syscall.ForkLock.RUnlock()
	WriteFile(t, path, "#!/bin/sh\n"+text+"\n", 0o700)
}

// CountClients returns the number of connections to s.
func CountClients(t *testing.T, s *redistest.Server) int {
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

// MustAcquire acquires l, or fails the test.
func MustAcquire(t *testing.T, l redlock.Locker) *redlock.Lease {
	t.Helper()
	lease, err := l.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return lease
}

// StartHolding starts redlock run with args and returns once it holds the lock. Calling resume makes its command run the
// shell code in then, and exit.
func StartHolding(t *testing.T, nodes []string, then string, args ...string) (r *Process, resume func()) {
	t.Helper()
	held, touch := TempPath(t, "held")
	on, goOn := TempPath(t, "on")
	args = append([]string{"run", "--wait", "0"}, args...)
	r = Start(t, nodes, append(args, "--", "sh", "-c", "touch "+touch+"; until [ -e "+goOn+" ]; do sleep 0.02; done; "+then)...)
	redistest.Eventually(t, "the command runs: "+strings.Join(args, " "), Exists(held))
	return r, func() { WriteFile(t, on, "", 0o600) }
}

// HoldLock starts redlock run with args and returns once it holds the lock. Calling end releases it.
func HoldLock(t *testing.T, nodes []string, args ...string) (end func()) {
	t.Helper()
	r, resume := StartHolding(t, nodes, "", args...)
	return func() {
		t.Helper()
		resume()
		r.Expect(0, 0, "")
	}
}

// TryLock runs true(1) under the lock that args select, without waiting.
func TryLock(t *testing.T, nodes []string, args ...string) *Process {
	t.Helper()
	return Start(t, nodes, append(append([]string{"run", "--wait", "0"}, args...), "--", "true")...)
}

// ExpectNoWrites checks that a file has stopped growing.
func ExpectNoWrites(t *testing.T, path string) {
	t.Helper()
	before := FileSize(t, path)
	time.Sleep(200 * time.Millisecond)
	if after := FileSize(t, path); after != before {
		t.Errorf("the stamps go on: %d bytes, then %d", before, after)
	}
}

// FileSize returns the size of a file, or fails the test.
func FileSize(t *testing.T, path string) int64 {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	return info.Size()
}

// QueueLength returns the shortest length of a mutex's wait queue on any server.
func QueueLength(t *testing.T, servers []*redistest.Server, name string) int {
	t.Helper()
	least := math.MaxInt
	for _, s := range servers {
		n, err := s.DB.ZCard(t.Context(), "{lock:"+name+"}:redlock:mutex:line").Result()
		if err != nil {
			t.Fatal(err)
		}
		least = min(least, int(n))
	}
	return least
}

// AgeCards makes the clients that have used a master look that much older.
func AgeCards(t *testing.T, s *redistest.Server, by time.Duration) {
	t.Helper()
	const key = "{lock}:redlock:clients"
	for _, card := range s.DB.ZRange(t.Context(), key, 0, -1).Val() {
		s.DB.ZIncrBy(t.Context(), key, -float64(by.Milliseconds()), card)
	}
}
