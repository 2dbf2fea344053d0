package supervise_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/cmd/redlock/internal/supervise"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestChild_DiesWithParent(t *testing.T) {
	t.Parallel()
	now := time.Now()
	server, clock := redistest.StartStill(t, now)
	nodes := []string{server.Addr}
	path, _ := clitest.TempPath(t, "stamps")
	r := clitest.Start(t, nodes, "run", "--ttl", "1m", "job", "--", clitest.Program(clitest.StampName), path)
	redistest.Eventually(t, "the command runs", clitest.Exists(path))
	time.Sleep(500 * time.Millisecond) // exiting threads must not trigger Pdeathsig
	before := clitest.FileSize(t, path)
	redistest.Eventually(t, "the command goes on", func() bool { return clitest.FileSize(t, path) > before })
	_ = r.Cmd.Process.Kill()
	r.Wait()
	clitest.ExpectNoWrites(t, path)
	clitest.TryLock(t, nodes, "job").ExpectText(cli.ExitNotAcquired, "")
	clock.Set(now.Add(time.Minute + time.Second))
	clitest.TryLock(t, nodes, "job").ExpectText(0, "")
}

// PID 1 of a container adopts all orphans, which remain zombies until it reaps them.
func TestChild_OrphansReapedAsPID1(t *testing.T) {
	t.Parallel()
	if err := exec.Command("unshare", "--user", "--pid", "--fork", "true").Run(); err != nil {
		t.Skip("this test needs namespaces of its own: ", err)
	}
	script := "orphan=$(sleep 20 >/dev/null & echo $!); while kill $orphan 2>/dev/null; do sleep 0.02; done; exit 3"
	r := &clitest.Process{T: t, Cmd: clitest.Command(redistest.URLs(redistest.Start(t, 3)), "run", "job", "--", "sh", "-c", script)}
	r.Cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWPID,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
	}
	r.Start()
	if code := r.Wait(); code != 3 {
		t.Errorf("exit code %d", code)
	}
}

// systemd signals either every process of a service or, with KillMode=mixed, only redlock.
func TestSignals_DeliveredOnceUnderSystemd(t *testing.T) {
	t.Parallel()
	for name, all := range map[string]bool{"all processes": true, "only redlock": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := redistest.URLs(redistest.Start(t, 1))
			ready, isReady := clitest.TempPath(t, "ready")
			asked, isAsked := clitest.TempPath(t, "asked")
			script := "exec 2>/dev/null; trap 'echo TERM; touch " + isAsked + "' TERM; trap 'exit 3' HUP; touch " + isReady +
				"; while :; do sleep 0.02 & wait; done" // wait lets traps run immediately
			env := []string{"INVOCATION_ID=1", supervise.BroadcastWindowVariable + "=3s"} // tolerate a busy machine
			r := clitest.StartWithEnv(t, env, nodes, "run", "job", "--", "sh", "-c", script)
			redistest.Eventually(t, "the command runs", clitest.Exists(ready))
			probe := awaitSignalProbe(r, 0)
			if all {
				for _, pid := range children(t, r.Cmd.Process.Pid) {
					_ = syscall.Kill(pid, syscall.SIGTERM)
				}
			}
			_ = r.Cmd.Process.Signal(syscall.SIGTERM)
			if all {
				awaitSignalProbe(r, probe)
			}
			redistest.Eventually(t, "the command was asked to end", clitest.Exists(asked))
			_ = r.Cmd.Process.Signal(syscall.SIGHUP) // only redlock gets it
			r.Expect(3, 0, "")
			if r.Stdout.String() != "TERM\n" {
				t.Errorf("the command got %q", r.Stdout.String())
			}
		})
	}
}

// A SIGTERM that systemd sends to every process is not forwarded, but still gives leftover processes more time.
func TestSignals_BroadcastLetsStepStop(t *testing.T) {
	t.Parallel()
	ready, isReady := clitest.TempPath(t, "ready")
	saved, isSaved := clitest.TempPath(t, "saved")
	// The step outlives the script by more than the default of --kill-after.
	step := "trap '' TERM; touch " + isReady + "; while kill -0 $$ 2>/dev/null; do sleep 0.02; done; sleep 6; touch " + isSaved
	env := []string{"INVOCATION_ID=1", supervise.BroadcastWindowVariable + "=3s"}
	r := clitest.StartWithEnv(t, env, redistest.URLs(redistest.Start(t, 1)), "run", "job", "--", "sh", "-c", "("+step+") & wait")
	redistest.Eventually(t, "the step runs", clitest.Exists(ready))
	awaitSignalProbe(r, 0)
	others := children(t, r.Cmd.Process.Pid)
	_ = r.Cmd.Process.Signal(syscall.SIGTERM)
	for _, pid := range others {
		_ = syscall.Kill(pid, syscall.SIGTERM)
	}
	r.Expect(supervise.ExitSignal+int(syscall.SIGTERM), 0, "")
	if !clitest.Exists(saved)() {
		t.Error("the step was killed")
	}
}

// A script can answer a broadcast SIGTERM before redlock notices it. Only a signal after signalLag makes the run fail.
func TestSignals_BroadcastReachesScriptFirst(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		lag         string
		code, lines int
	}{"within the lag": {"1m", 0, 0}, "after the lag": {"0s", cli.ExitLeaseLost, 1}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			alone, isAlone := clitest.TempPath(t, "alone")
			noticed, isNoticed := clitest.TempPath(t, "noticed")
			saved, isSaved := clitest.TempPath(t, "saved")
			// The step signals the script, and stops once redlock has noticed its own signal.
			step := "trap '' TERM; kill $$; while kill -0 $$ 2>/dev/null; do sleep 0.02; done; sleep 1; touch " + isAlone +
				"; until [ -e " + isNoticed + " ]; do sleep 0.02; done; touch " + isSaved
			script := "trap 'exit 0' TERM; (" + step + ") & wait"
			env := []string{"INVOCATION_ID=1", supervise.BroadcastWindowVariable + "=3s", supervise.SignalLagVariable + "=" + tt.lag}
			r := clitest.StartWithEnv(t, env, redistest.URLs(redistest.Start(t, 1)), "run", "job", "--", "sh", "-c", script)
			redistest.Eventually(t, "the script has exited", clitest.Exists(alone))
			probe := awaitSignalProbe(r, 0)
			_ = syscall.Kill(probe, syscall.SIGTERM)
			_ = r.Cmd.Process.Signal(syscall.SIGTERM)
			awaitSignalProbe(r, probe)
			clitest.WriteFile(t, noticed, "", 0o600)
			r.Expect(tt.code, tt.lines, "")
			if !clitest.Exists(saved)() {
				t.Error("the step was killed")
			}
		})
	}
}

// awaitSignalProbe returns the PID of the signal probe once it differs from last.
func awaitSignalProbe(r *clitest.Process, last int) (probe int) {
	r.T.Helper()
	redistest.Eventually(r.T, "there is a witness", func() bool {
		probe = children(r.T, r.Cmd.Process.Pid)["cat"]
		return probe != 0 && probe != last
	})
	return probe
}

// children returns the ids of a process's children by their names.
func children(t *testing.T, parent int) map[string]int {
	t.Helper()
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		t.Fatal(err)
	}
	found := make(map[string]int)
	for _, stat := range stats {
		content, _ := os.ReadFile(stat) // it may have ended
		var pid, ppid int
		var name, state string
		if _, err := fmt.Sscanf(string(content), "%d %s %s %d", &pid, &name, &state, &ppid); err == nil && ppid == parent {
			found[strings.Trim(name, "()")] = pid
		}
	}
	return found
}
