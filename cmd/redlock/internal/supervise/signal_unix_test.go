//go:build unix

package supervise_test

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/cmd/redlock/internal/supervise"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestSignals_ForwardedToGroup(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 3))
	for _, sig := range []string{"INT", "TERM", "HUP", "QUIT"} {
		script := strings.ReplaceAll(`
			exec 2>/dev/null # where the shell tells what became of its sleep
			trap 'echo outer' SIG
			( trap 'echo inner; exit' SIG; kill -SIG $PPID; while :; do sleep 0.02; done )
			exit 5`, "SIG", sig)
		r := clitest.Start(t, nodes, "run", "job-"+sig, "--", "sh", "-c", script)
		r.Expect(5, 0, "")
		if r.Stdout.String() != "inner\nouter\n" {
			t.Errorf("%s: stdout is %q", sig, r.Stdout.String())
		}
	}
	clitest.Start(t, nodes, "run", "job", "--", "sh", "-c", "kill -INT $PPID; sleep 20").Expect(130, 0, "")
}

// A shell aborts its script if a child dies of SIGINT, but not if it exits with 130.
func TestSignals_RaisedOnExit(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 3))
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
		r := clitest.Start(t, nodes, "run", "job", "--", "sh", "-c", fmt.Sprintf("kill -%d $PPID; sleep 20", sig))
		r.Expect(supervise.ExitSignal+int(sig), 0, "")
		if status, ok := r.Cmd.ProcessState.Sys().(syscall.WaitStatus); !ok || !status.Signaled() {
			t.Errorf("%v: redlock has exited: %v", sig, r.Cmd.ProcessState)
		}
	}
	r := clitest.Start(t, nodes, "run", "job", "--", "sh", "-c", "exit 130")
	r.Expect(130, 0, "")
	if !r.Cmd.ProcessState.Exited() {
		t.Errorf("redlock did not just exit: %v", r.Cmd.ProcessState)
	}
}

// A signal ignored at startup, as under nohup(1), stays ignored.
func TestSignals_StayIgnored(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 1))
	inner := "kill -HUP $PPID; sleep 0.3; kill -HUP $$; exit 4"
	r := clitest.Start(t, nodes, "run", "job", "--", "sh", "-c", inner)
	r.Expect(129, 0, "")

	r = clitest.Start(t, nodes, "run", "outer", "--", "sh", "-c", `trap '' HUP; exec "$0" run --node "$1" --node-timeout 3s job -- sh -c '`+inner+`'`,
		clitest.Program(clitest.RedlockName), nodes[0])
	r.Expect(4, 0, "")
}

// A closed stderr changes nothing, whenever redlock writes to it.
func TestSignals_SurvivesClosedPipe(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		masters int
		args    []string
		code    int
	}{
		{"warning", 2, []string{"job", "--", "sh", "-c", "exit 3"}, 3},
		{"waiting", 1, []string{"--wait", "2s", "held", "--", "true"}, cli.ExitNotAcquired},
		{"holding", 1, []string{"--kill-after", "0", "job", "--", "sh", "-c", "sleep 60 & exit 3"}, 3},
		{"released", 1, []string{"--max-hold", "200ms", "job", "--", "sleep", "60"}, cli.ExitLeaseLost},
		{"not ignored in the command", 1, []string{"job", "--", "sh", "-c", "echo >&2; exit 3"}, 141},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			servers := redistest.Start(t, tt.masters)
			servers[0].DB.Set(t.Context(), "lock:held", "holder", time.Hour)
			read, write, err := os.Pipe()
			if err != nil {
				t.Fatal(err)
			}
			defer write.Close()
			_ = read.Close()
			r := &clitest.Process{T: t, Cmd: clitest.Command(redistest.URLs(servers), append([]string{"run"}, tt.args...)...)}
			r.Cmd.Stderr = write
			r.Start()
			if code := r.Wait(); code != tt.code || !r.Cmd.ProcessState.Exited() {
				t.Errorf("%v, want exit status %d", r.Cmd.ProcessState, tt.code)
			}
			if keys := servers[0].Keys("lock:job"); len(keys) > 0 {
				t.Errorf("still locked: %q", keys)
			}
		})
	}
}

// USR1 and USR2 reach only the command: they would terminate children that do not handle them.
func TestRun_ForwardsUserSignals(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 1))
	for _, sig := range []string{"USR1", "USR2"} {
		const script = `exec 2>&-; sleep 20 & trap 'kill -KILL $!; wait $!; exit $?' $0; kill -$0 $PPID; wait`
		clitest.Start(t, nodes, "run", sig, "--", "sh", "-c", script, sig).Expect(supervise.ExitSignal+int(syscall.SIGKILL), 0, "")
	}
}

func TestSignals_JobControlNeverStopsRedlock(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 1))
	// The forwarded USR1 shows that redlock has finished starting the command.
	script := "trap 'for s in TSTP TTIN TTOU; do kill -$s $PPID; done; exit 3' USR1; kill -USR1 $PPID; while :; do sleep 0.02; done"
	r := &clitest.Process{T: t, Cmd: clitest.Command(nodes, "run", "job", "--", "sh", "-c", script)}
	r.Cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // the test's group may be orphaned, and then ignores these signals
	r.Start()
	r.ExpectText(3, "")
}

// On macOS and BSD, Go reports a stop by SIGSTOP differently from other stops.
func TestChild_SurvivesPause(t *testing.T) {
	t.Parallel()
	script := "(while sleep 0.2; do kill -CONT $$; done) & kill -STOP $$; kill $!; exit 3"
	clitest.Start(t, redistest.URLs(redistest.Start(t, 1)), "run", "job", "--", "sh", "-c", script).ExpectText(3, "")
}
