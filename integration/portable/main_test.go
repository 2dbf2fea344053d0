// Package portable_test runs the real redlock binary on every operating system. The tests need no shell and no server:
// miniredis is the master, and the test binary is the command.
//
// REDLOCK_TEST_BINARY names a binary that is already built, for systems without Go.
package portable_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
)

// timeout is generous, so that tests pass on slow machines.
const timeout = time.Minute

var binary = os.Getenv("REDLOCK_TEST_BINARY")

// scratch replaces t.TempDir, whose cleanup fails under Wine 8.
var scratch string

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == jobArg {
		os.Exit(runJob(os.Args[2]))
	}
	var err error
	if scratch, err = os.MkdirTemp("", "portable"); err != nil {
		panic(err)
	}
	defer func() { _ = os.RemoveAll(scratch) }()
	if binary == "" {
		binary = filepath.Join(scratch, "redlock.exe") // only Windows cares about the extension
		build := exec.Command("go", "build", "-C", "../..", "-ldflags=-s -w", "-o", binary, "./cmd/redlock")
		if out, err := build.CombinedOutput(); err != nil {
			panic(fmt.Sprintf("%v\n%s", err, out))
		}
	}
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// An invocation is one process of the binary.
type invocation struct {
	*exec.Cmd
	stdout, stderr string // paths: a pipe would stay open while any descendant lives
}

// start starts the binary with the master as its only node.
func start(t *testing.T, master *miniredis.Miniredis, args ...string) *invocation {
	t.Helper()
	stdout, stderr := createFile(t), createFile(t)
	in := &invocation{exec.Command(binary, args...), stdout.Name(), stderr.Name()}
	in.Env = append(os.Environ(), "REDLOCK_NODES="+master.Addr(), "REDLOCK_NODE_TIMEOUT=5s", "REDLOCK_TTL=1m")
	in.Stdout, in.Stderr = stdout, stderr
	must(t, in.Start())
	t.Cleanup(func() { _, _ = in.Process.Kill(), in.Wait() })
	return in
}

func createFile(t *testing.T) *os.File {
	t.Helper()
	f, err := os.CreateTemp(scratch, "")
	must(t, err)
	t.Cleanup(func() { _ = f.Close() })
	return f
}

// wantExit waits for the process, checks its exit code, and returns its standard output.
func (in *invocation) wantExit(t *testing.T, code int) string {
	t.Helper()
	defer time.AfterFunc(timeout, func() { _ = in.Process.Kill() }).Stop()
	_ = in.Wait()
	if got := in.ProcessState.ExitCode(); got != code {
		stderr, _ := os.ReadFile(in.stderr)
		t.Fatalf("redlock %q: exit code %d, want %d\n%s", in.Args[1:], got, code, stderr)
	}
	stdout, err := os.ReadFile(in.stdout)
	must(t, err)
	return string(stdout)
}

// listen returns a listener on which Accept fails after the timeout.
func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	must(t, l.SetDeadline(time.Now().Add(timeout)))
	return l
}
