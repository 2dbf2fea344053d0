//go:build unix

package main

import (
	"math"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestRun_Semaphore(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 3))
	first := holdLock(t, nodes, "--permits", "2", "job")
	second := holdLock(t, nodes, "--permits", "2", "job")
	tryLock(t, nodes, "--permits", "2", "job").expect(exitNotAcquired, 1, "not acquired")
	first()
	tryLock(t, nodes, "--permits", "2", "job").expect(0, 0, "")
	second()
}

func TestRun_RWMutex(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 3))
	first := holdLock(t, nodes, "--shared", "job")
	second := holdLock(t, nodes, "--shared", "job")
	tryLock(t, nodes, "--writer", "job").expect(exitNotAcquired, 1, "not acquired")
	first()
	second()
	writer := holdLock(t, nodes, "--writer", "job")
	tryLock(t, nodes, "--writer", "job").expect(exitNotAcquired, 1, "not acquired")
	tryLock(t, nodes, "--shared", "job").expect(exitNotAcquired, 1, "not acquired")
	writer()
}

func TestRun_Group(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	nodes := redistest.URLs(servers)
	group := holdLock(t, nodes, "b", "a")
	tryLock(t, nodes, "b").expect(exitNotAcquired, 1, "not acquired")
	tryLock(t, nodes, "c", "b").expect(exitNotAcquired, 1, `"b" is held by `)
	tryLock(t, nodes, "c").expect(0, 0, "")
	group()
	for _, name := range []string{"a", "b", "c"} {
		awaitFree(t, servers, name)
	}
	r := start(t, nodes, "run", "b", "a", "--", "sh", "-c", "echo $REDLOCK_NAME")
	r.expect(0, 0, "")
	if got := r.stdout.String(); got != "a,b\n" {
		t.Errorf("REDLOCK_NAME is %q", got)
	}
}

// The first waiter keeps its position while it is suspended. The master's clock is stopped, so no ticket expires.
func TestRun_FairIsFIFO(t *testing.T) {
	t.Parallel()
	server, _ := redistest.StartStill(t, time.Now())
	servers := []*redistest.Server{server}
	nodes := redistest.URLs(servers)
	ran, order := tempPath(t, "order")
	held := holdLock(t, nodes, "--fair", "job")
	var waiting []*cliProcess
	for _, name := range []string{"first", "second"} {
		w := start(t, nodes, "run", "--fair", "job", "--", "sh", "-c", "echo "+name+" >> "+order)
		waiting = append(waiting, w)
		redistest.Eventually(t, name+" waits", func() bool { return queueLength(t, servers, "job") == len(waiting) })
	}
	_ = waiting[0].cmd.Process.Signal(syscall.SIGSTOP)
	held()
	time.Sleep(time.Second)
	_ = waiting[0].cmd.Process.Signal(syscall.SIGCONT)
	for _, w := range waiting {
		w.expectText(0, "")
	}
	if got, err := os.ReadFile(ran); err != nil || string(got) != "first\nsecond\n" {
		t.Errorf("they ran in this order: %q, %v", got, err)
	}
}

// queueLength returns the shortest length of a mutex's wait queue on any server.
func queueLength(t *testing.T, servers []*redistest.Server, name string) int {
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

func TestRun_MinHold(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	nodes := redistest.URLs(servers)
	tryLock(t, nodes, "--min-hold", "30s", "job").expect(0, 0, "")
	tryLock(t, nodes, "job").expect(exitNotAcquired, 1, "by its minimum hold")
	if left := servers[0].DB.PTTL(t.Context(), "lock:job").Val(); left <= 0 || left > 30*time.Second {
		t.Errorf("the lock is taken for another %v", left)
	}
}

func TestRun_ReleaseOnFailure(t *testing.T) {
	t.Parallel()
	for _, masters := range []int{1, 3} {
		nodes := redistest.URLs(redistest.Start(t, masters))
		run := func(flags, script string) *cliProcess {
			args := strings.Fields("run --wait 0 -q --min-hold 1m " + flags + " -- sh -c")
			return start(t, nodes, append(args, script)...)
		}
		// Each attempt runs only if the previous one has skipped the minimum hold.
		run("--release-on-failure a", "exit 3").expect(3, 0, "")
		run("--release-on-failure a b", "kill -TERM $PPID; sleep 20").expect(143, 0, "")
		run("--release-on-failure --fair b", "kill -KILL $$").expect(137, 0, "")
		run("--release-on-failure a b", "true").expect(0, 0, "")
		run("a", "true").expect(exitNotAcquired, 0, "")

		run("c", "exit 3").expect(3, 0, "")
		run("c", "true").expect(exitNotAcquired, 0, "")
	}
}

// A command that --max-hold has terminated has not succeeded, whatever its exit code.
func TestRun_ReleaseOnFailureAfterMaxHold(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 1)
	start(t, redistest.URLs(servers), "run", "--min-hold", "2s", "--max-hold", "2s", "--release-on-failure", "job", "--",
		"sh", "-c", "exec 2>&-; trap 'exit 0' TERM; sleep 20").expectText(exitLeaseLost, "")
	if keys := servers[0].Keys("lock:job"); len(keys) > 0 {
		t.Errorf("still locked: %q", keys)
	}
}
