//go:build unix

package redlock_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// These variables make the test binary a holder.
const pausedURL, pausedName = "PAUSED_HOLDER_URL", "PAUSED_HOLDER_NAME"

// Each holder is stopped while it waits for input, and continues after a rival has its lock. There are several, because
// the timer can win the race.
func TestContext_ReportsExpiryAfterSIGSTOP(t *testing.T) {
	if url := os.Getenv(pausedURL); url != "" {
		c := locktest.OpenURLs(t, []string{url}, redlock.WithTTL(2*time.Second), redlock.WithNodeTimeout(time.Second))
		ctx := locktest.Acquire(t, c.Mutex(os.Getenv(pausedName))).Context()
		fmt.Println("acquired")
		_, _ = os.Stdin.Read(make([]byte, 1))
		locktest.WantErr(t, context.Cause(ctx), redlock.ErrLeaseLost)
		return
	}
	t.Parallel()
	servers := redistest.Start(t, 1)
	holders := make([]func(), 8)
	for i := range holders {
		holders[i] = startPausedHolder(t, redistest.URLs(servers)[0], fmt.Sprint(i))
	}
	rival := locktest.Open(t, servers)
	for i, resume := range holders {
		locktest.Acquire(t, rival.Mutex(fmt.Sprint(i)))
		resume()
	}
}

// startPausedHolder runs the test in a new process, and stops that once it has the lock. resume ends the holder's wait,
// continues it, and reports its result.
func startPausedHolder(t *testing.T, url, name string) (resume func()) {
	t.Helper()
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), pausedURL+"="+url, pausedName+"="+name)
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	locktest.WantErr(t, err, nil)
	stdout, err := cmd.StdoutPipe()
	locktest.WantErr(t, err, nil)
	locktest.WantErr(t, cmd.Start(), nil)
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })

	output := bufio.NewReader(stdout)
	firstLine, _ := output.ReadString('\n')
	locktest.WantErr(t, cmd.Process.Signal(syscall.SIGSTOP), nil)
	return func() {
		locktest.WantErr(t, stdin.Close(), nil)
		locktest.WantErr(t, cmd.Process.Signal(syscall.SIGCONT), nil)
		rest, _ := io.ReadAll(output)
		if err := cmd.Wait(); err != nil {
			t.Errorf("holder %s: %v\n%s%s", name, err, firstLine, rest)
		}
	}
}
