//go:build unix

package main

import (
	"syscall"
	"testing"

	"github.com/redquorum/locks/internal/redistest"
)

// afterExit is shell code that blocks a subshell until redlock has reaped the command.
const afterExit = "while kill -0 $$ 2>/dev/null; do sleep 0.01; done; "

func TestRun_WaitsForLeftoverProcesses(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 1))
	script := "(" + afterExit + `"$0" run --node "$1" --node-timeout 3s -q --wait 0 job -- true; echo $?) & exit 6`
	r := start(t, nodes, "run", "--kill-after", "1h", "job", "--", "sh", "-c", script, program(redlockName), nodes[0])
	r.expect(6, 0, "")
	if got := r.stdout.String(); got != "75\n" {
		t.Errorf("the leftover process printed %q, want 75: the lock is still held", got)
	}
}

func TestRun_LeftoverProcessesEndWithLease(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 1))
	r := start(t, nodes, "run", "--kill-after", "1h", "--max-hold", "2s", "job", "--", "sh", "-c", "sleep 60 &")
	r.expectText(exitLeaseLost, "")
}

func TestRun_ForwardsSignalsToLeftoverProcesses(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 1))
	ready, quoted := tempPath(t, "ready")
	script := "(" + afterExit + ": >" + quoted + "; exec sleep 60) &"
	r := start(t, nodes, "run", "--kill-after", "1h", "job", "--", "sh", "-c", script)
	redistest.Eventually(t, "the command has exited", exists(ready))
	_ = r.cmd.Process.Signal(syscall.SIGTERM)
	r.expect(0, 0, "")
}
