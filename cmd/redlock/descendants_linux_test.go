package main

import (
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// timeout(1) moves its step to a new process group.
func TestRun_StopsOtherProcessGroups(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 1))
	for _, tt := range []struct {
		name, killAfter, step, then string
		code                        int
	}{
		{"exit", "10ms", "trap '' TERM", "exit 3", 3},
		{"signal", "1h", ":", "kill $PPID; wait", 143},
		{"loss", "1h", "trap '' TERM", `"$2" release --node "$3" --node-timeout 3s --yes loss >/dev/null; wait`, 124},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			ready, _ := tempPath(t, "ready")
			script := `timeout 60 sh -c "$1" "$0" & until [ -e "$0" ]; do sleep 0.01; done; ` + tt.then
			r := start(t, nodes, "run", "--kill-after", tt.killAfter, tt.name, "--", "sh", "-c", script,
				ready, tt.step+`; echo $$; : >"$0"; exec sleep 60`, program(redlockName), nodes[0])
			r.expectText(tt.code, "")
			if killPrintedPID(r) {
				t.Error("the step outlived redlock")
			}
		})
	}
}

func TestRun_SparesNewSessions(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 1))
	r := start(t, nodes, "run", "--kill-after", "1h", "job", "--", "sh", "-c", "setsid sleep 60 >&- 2>&- & echo $!")
	r.expect(0, 0, "")
	if !killPrintedPID(r) {
		t.Error("the daemon was killed")
	}
}

// A shell that execs redlock passes on its children, which are not part of the command.
func TestRun_SparesInheritedChildren(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 1))
	ready, _ := tempPath(t, "ready")
	const script = `timeout 60 sh -c 'echo $$; : >"$0"; exec sleep 60' "$0" >"$0.pid" 2>&1 &
		until [ -e "$0" ]; do sleep 0.01; done; cat "$0.pid"; exec "$@"`
	r := &cliProcess{t: t, cmd: redlockCommand(nodes, "run", "--kill-after", "0", "job", "--", "true")}
	r.cmd.Path, r.cmd.Args = "/bin/sh", append([]string{"sh", "-c", script, ready}, r.cmd.Args...)
	r.cmd.Stdout, r.cmd.Stderr = &r.stdout, &r.stderr
	r.start()
	r.expect(0, 0, "")
	if !killPrintedPID(r) {
		t.Error("the inherited child was killed")
	}
}

// killPrintedPID kills the process whose ID is on r's standard output and reports whether it existed.
func killPrintedPID(r *cliProcess) bool {
	r.t.Helper()
	pid, err := strconv.Atoi(strings.TrimSpace(r.stdout.String()))
	if err != nil {
		r.t.Fatal(err)
	}
	return syscall.Kill(pid, syscall.SIGKILL) == nil
}
