package supervise_test

import (
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/cmd/redlock/internal/supervise"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// timeout(1) moves its step to a new process group.
func TestRun_StopsOtherProcessGroups(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 1))
	variables := []string{supervise.KillTimeoutVariable + "=30s"} // on a busy machine, a killed step may need over a second to exit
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
			ready, _ := clitest.TempPath(t, "ready")
			script := `timeout 60 sh -c "$1" "$0" & until [ -e "$0" ]; do sleep 0.01; done; ` + tt.then
			r := clitest.StartWithEnv(t, variables, nodes, "run", "--kill-after", tt.killAfter, tt.name, "--", "sh", "-c", script,
				ready, tt.step+`; echo $$; : >"$0"; exec sleep 60`, clitest.Program(clitest.RedlockName), nodes[0])
			r.ExpectText(tt.code, "")
			if killPrintedPID(r) {
				t.Error("the step outlived redlock")
			}
		})
	}
}

func TestRun_SparesNewSessions(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 1))
	r := clitest.Start(t, nodes, "run", "--kill-after", "1h", "job", "--", "sh", "-c", "setsid sleep 60 >&- 2>&- & echo $!")
	r.Expect(0, 0, "")
	if !killPrintedPID(r) {
		t.Error("the daemon was killed")
	}
}

// A shell that execs redlock passes on its children, which are not part of the command.
func TestRun_SparesInheritedChildren(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 1))
	ready, _ := clitest.TempPath(t, "ready")
	const script = `timeout 60 sh -c 'echo $$; : >"$0"; exec sleep 60' "$0" >"$0.pid" 2>&1 &
		until [ -e "$0" ]; do sleep 0.01; done; cat "$0.pid"; exec "$@"`
	r := &clitest.Process{T: t, Cmd: clitest.Command(nodes, "run", "--kill-after", "0", "job", "--", "true")}
	r.Cmd.Path, r.Cmd.Args = "/bin/sh", append([]string{"sh", "-c", script, ready}, r.Cmd.Args...)
	r.Cmd.Stdout, r.Cmd.Stderr = &r.Stdout, &r.Stderr
	r.Start()
	r.Expect(0, 0, "")
	if !killPrintedPID(r) {
		t.Error("the inherited child was killed")
	}
}

// killPrintedPID kills the process whose ID is on r's standard output and reports whether it existed.
func killPrintedPID(r *clitest.Process) bool {
	r.T.Helper()
	pid, err := strconv.Atoi(strings.TrimSpace(r.Stdout.String()))
	if err != nil {
		r.T.Fatal(err)
	}
	return syscall.Kill(pid, syscall.SIGKILL) == nil
}
