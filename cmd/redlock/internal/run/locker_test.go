//go:build unix

package run_test

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestRun_Semaphore(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 3))
	first := clitest.HoldLock(t, nodes, "--permits", "2", "job")
	second := clitest.HoldLock(t, nodes, "--permits", "2", "job")
	clitest.TryLock(t, nodes, "--permits", "2", "job").Expect(cli.ExitNotAcquired, 1, "not acquired")
	first()
	clitest.TryLock(t, nodes, "--permits", "2", "job").Expect(0, 0, "")
	second()
}

func TestRun_RWMutex(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 3))
	first := clitest.HoldLock(t, nodes, "--shared", "job")
	second := clitest.HoldLock(t, nodes, "--shared", "job")
	clitest.TryLock(t, nodes, "--writer", "job").Expect(cli.ExitNotAcquired, 1, "not acquired")
	first()
	second()
	writer := clitest.HoldLock(t, nodes, "--writer", "job")
	clitest.TryLock(t, nodes, "--writer", "job").Expect(cli.ExitNotAcquired, 1, "not acquired")
	clitest.TryLock(t, nodes, "--shared", "job").Expect(cli.ExitNotAcquired, 1, "not acquired")
	writer()
}

func TestRun_Group(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	nodes := redistest.URLs(servers)
	group := clitest.HoldLock(t, nodes, "b", "a")
	clitest.TryLock(t, nodes, "b").Expect(cli.ExitNotAcquired, 1, "not acquired")
	clitest.TryLock(t, nodes, "c", "b").Expect(cli.ExitNotAcquired, 1, `"b" is held by `)
	clitest.TryLock(t, nodes, "c").Expect(0, 0, "")
	group()
	for _, name := range []string{"a", "b", "c"} {
		clitest.AwaitFree(t, servers, name)
	}
	r := clitest.Start(t, nodes, "run", "b", "a", "--", "sh", "-c", "echo $REDLOCK_NAME")
	r.Expect(0, 0, "")
	if got := r.Stdout.String(); got != "a,b\n" {
		t.Errorf("REDLOCK_NAME is %q", got)
	}
}

// The first waiter keeps its position while it is suspended. The master's clock is stopped, so no ticket expires.
func TestRun_FairIsFIFO(t *testing.T) {
	t.Parallel()
	server, _ := redistest.StartStill(t, time.Now())
	servers := []*redistest.Server{server}
	nodes := redistest.URLs(servers)
	ran, order := clitest.TempPath(t, "order")
	held := clitest.HoldLock(t, nodes, "--fair", "job")
	var waiting []*clitest.Process
	for _, name := range []string{"first", "second"} {
		w := clitest.Start(t, nodes, "run", "--fair", "job", "--", "sh", "-c", "echo "+name+" >> "+order)
		waiting = append(waiting, w)
		redistest.Eventually(t, name+" waits", func() bool { return clitest.QueueLength(t, servers, "job") == len(waiting) })
	}
	_ = waiting[0].Cmd.Process.Signal(syscall.SIGSTOP)
	held()
	time.Sleep(time.Second)
	_ = waiting[0].Cmd.Process.Signal(syscall.SIGCONT)
	for _, w := range waiting {
		w.ExpectText(0, "")
	}
	if got, err := os.ReadFile(ran); err != nil || string(got) != "first\nsecond\n" {
		t.Errorf("they ran in this order: %q, %v", got, err)
	}
}

func TestRun_MinHold(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	nodes := redistest.URLs(servers)
	clitest.TryLock(t, nodes, "--min-hold", "30s", "job").Expect(0, 0, "")
	clitest.TryLock(t, nodes, "job").Expect(cli.ExitNotAcquired, 1, "by its minimum hold")
	if left := servers[0].DB.PTTL(t.Context(), "lock:job").Val(); left <= 0 || left > 30*time.Second {
		t.Errorf("the lock is taken for another %v", left)
	}
}

func TestRun_ReleaseOnFailure(t *testing.T) {
	t.Parallel()
	for _, masters := range []int{1, 3} {
		nodes := redistest.URLs(redistest.Start(t, masters))
		run := func(flags, script string) *clitest.Process {
			args := strings.Fields("run --wait 0 -q --min-hold 1m " + flags + " -- sh -c")
			return clitest.Start(t, nodes, append(args, script)...)
		}
		// Each attempt runs only if the previous one has skipped the minimum hold.
		run("--release-on-failure a", "exit 3").Expect(3, 0, "")
		run("--release-on-failure a b", "kill -TERM $PPID; sleep 20").Expect(143, 0, "")
		run("--release-on-failure --fair b", "kill -KILL $$").Expect(137, 0, "")
		run("--release-on-failure a b", "true").Expect(0, 0, "")
		run("a", "true").Expect(cli.ExitNotAcquired, 0, "")

		run("c", "exit 3").Expect(3, 0, "")
		run("c", "true").Expect(cli.ExitNotAcquired, 0, "")
	}
}

// A command that --max-hold has terminated has not succeeded, whatever its exit code.
func TestRun_ReleaseOnFailureAfterMaxHold(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 1)
	clitest.Start(t, redistest.URLs(servers), "run", "--min-hold", "2s", "--max-hold", "2s", "--release-on-failure", "job", "--",
		"sh", "-c", "exec 2>&-; trap 'exit 0' TERM; sleep 20").ExpectText(cli.ExitLeaseLost, "")
	if keys := servers[0].Keys("lock:job"); len(keys) > 0 {
		t.Errorf("still locked: %q", keys)
	}
}
