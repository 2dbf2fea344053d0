//go:build unix

package main

import (
	"os"
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/redistest"
)

// Who waits is told for whom, once. With --quiet nobody is.
func TestRun_ReportsWaiting(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 3))
	end := holdLock(t, nodes, "--label", "web-3", "job")
	quiet := start(t, nodes, "run", "--quiet", "job", "--", "true") // first: it has waited for longer
	told := start(t, nodes, "run", "job", "--", "true")
	redistest.Eventually(t, "it says that it waits", func() bool { return strings.Contains(told.stderr.String(), "waiting") })
	end()
	quiet.expect(0, 0, "")
	told.expect(0, 1, "held by web-3 for")
}

// A script under a lock runs another one that wants the same lock.
func TestRun_DetectsSelfDeadlock(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 3))
	inner := "REDLOCK_NODES=" + strings.Join(nodes, ",") + " " + program(redlockName) + " run --node-timeout 3s "
	for _, tt := range []struct {
		outer []string
		inner string
		code  int
	}{
		{[]string{"job"}, "job -- true", exitNotAcquired},
		{[]string{"job"}, "other -- env " + inner + "job -- true", exitNotAcquired}, // further out
		{[]string{"--permits", "1", "job"}, "--permits 1 job -- true", exitNotAcquired},
		{[]string{"--shared", "job"}, "--writer job -- true", exitNotAcquired},
		{[]string{"--permits", "2", "job"}, "--permits 2 job -- true", 0},
	} {
		r := start(t, nodes, append(append([]string{"run"}, tt.outer...), "--", "sh", "-c", inner+tt.inner)...)
		if tt.code == 0 {
			r.expect(0, 0, "")
		} else {
			r.expectText(tt.code, `the command that runs this redlock holds "job"`)
		}
	}
}

func TestRun_SuggestsShell(t *testing.T) {
	t.Parallel()
	nodes := []string{"redis://127.0.0.1:1"}
	start(t, nodes, "run", "job", "--", "cd /srv && ./report.sh").expect(exitNotFound, 1, `use a shell: -- sh -c "cd /srv && ./report.sh"`)
}

func TestRun_ExportsPermit(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 3))
	r := start(t, nodes, "run", "--permits", "1", "job", "--", "sh", "-c", "echo permit $REDLOCK_PERMIT")
	r.expect(0, 0, "")
	if got := r.stdout.String(); got != "permit 0\n" {
		t.Error(got)
	}
}

// The name of a group stands in errors with commas in it. Whoever copies that finds the lock.
func TestStatus_AcceptsGroupName(t *testing.T) {
	servers, client := startMasters(t)
	mustAcquire(t, client.Group([]string{"orders", "invoices"}))
	expectOutput(t, 0, `invoices,orders group held web-3 3/3 `, "status", "invoices,orders")
	servers[0].Kill()
	expectOutput(t, 0, `lock is released`, "release", "--yes", "invoices,orders")
	expectOutput(t, 0, `invoices mutex free`, "status", "invoices")
}

func TestRun_LabelFromEnvironment(t *testing.T) {
	startMasters(t)
	t.Setenv("REDLOCK_LABEL", "pod-7")
	ready, isReady := tempPath(t, "ready")
	start(t, strings.Split(os.Getenv(nodesVariable), ","), "run", "job", "--", "sh", "-c", "touch "+isReady+"; sleep 60")
	redistest.Eventually(t, "it runs", exists(ready))
	expectOutput(t, 0, `job mutex held pod-7 `, "status", "job")
}
