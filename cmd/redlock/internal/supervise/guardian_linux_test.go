package supervise_test

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// startStep starts a script under redlock in a new process group, and returns the ID of the process that runs "$0".
func startStep(t *testing.T, nodes []string, name, script string) (r *clitest.Process, step int) {
	t.Helper()
	path, _ := clitest.TempPath(t, "step")
	clitest.WriteFile(t, path, "trap '' TERM HUP; echo $$ >$0.new; mv $0.new $0.pid; exec sleep 60\n", 0o600)
	script = `(sleep 60 & echo $! >$0.orphan); ` + script
	r = &clitest.Process{T: t, Cmd: clitest.Command(nodes, "run", "--kill-after", "1h", name, "--",
		"sh", "-c", script, path, clitest.Program(clitest.RedlockName), nodes[0])}
	r.Cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	r.Start()
	redistest.Eventually(t, "the step runs", clitest.Exists(path+".pid"))
	step, orphan := readPID(t, path+".pid"), readPID(t, path+".orphan")

	// The script can run before redlock has told the guardian of it. redlock reaps orphans only after that.
	_ = syscall.Kill(orphan, syscall.SIGKILL)
	redistest.Eventually(t, "redlock reaps an orphan", func() bool { return syscall.Kill(orphan, 0) != nil })
	killAfterTest(t, step)
	return r, step
}

func readPID(t *testing.T, path string) int {
	t.Helper()
	text, _ := os.ReadFile(path)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	return pid
}

func killAfterTest(t *testing.T, pid int) {
	t.Helper()
	t.Cleanup(func() {
		if isRunning(pid) {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	})
}

// isRunning reports whether a process exists and is not a zombie.
func isRunning(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && !bytes.Contains(stat, []byte(") Z "))
}

func TestGuardian_KillsAbandonedSteps(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 1))
	for name, script := range map[string]string{
		"child":             `sh "$0"; exit`,
		"no-environment":    `env -i sh "$0"; exit`,
		"other-group":       `timeout 60 sh "$0"; exit`,
		"below-other-group": `timeout 60 env -i timeout 60 sh "$0"; exit`,
		"leftover":          `timeout 60 sh "$0" &`,
		"nested":            `"$1" run --node "$2" --node-timeout 3s inner -- timeout 60 sh "$0"; exit`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, step := startStep(t, nodes, name, script)
			_ = syscall.Kill(-r.Cmd.Process.Pid, syscall.SIGKILL)
			redistest.Eventually(t, "the step is gone", func() bool { return !isRunning(step) })
		})
	}
}

// Both runs are in the session of the test.
func TestGuardian_SparesOtherProcesses(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 1))
	_, neighbor := startStep(t, nodes, "neighbor", `timeout 60 sh "$0"; exit`)
	r, daemon := startStep(t, nodes, "job", `setsid sh "$0" & sleep 60`)
	guardian := children(t, r.Cmd.Process.Pid)["exe"]
	if !isRunning(guardian) {
		t.Fatal("there is no guardian")
	}
	_ = r.Cmd.Process.Kill()
	redistest.Eventually(t, "the guardian is done", func() bool { return !isRunning(guardian) })
	if !isRunning(neighbor) || !isRunning(daemon) {
		t.Errorf("the other job runs: %v, the daemon runs: %v", isRunning(neighbor), isRunning(daemon))
	}
}

// The init process of a container may never reap an orphan.
func TestGuardian_ReapedBeforeExit(t *testing.T) {
	t.Parallel()
	r, step := startStep(t, redistest.URLs(redistest.Start(t, 1)), "job", `exec sh "$0"`)
	guardian := children(t, r.Cmd.Process.Pid)["exe"]
	_ = syscall.Kill(step, syscall.SIGKILL)
	r.Wait()
	if guardian == 0 || syscall.Kill(guardian, 0) == nil {
		t.Errorf("the guardian %d remains", guardian)
	}
}

// runWithoutGuardian runs a command under a copy of redlock that loses its execute permission while it waits for the lock,
// and so cannot start its guardian.
func runWithoutGuardian(t *testing.T, nodes []string, command string) *clitest.Process {
	t.Helper()
	r := &clitest.Process{T: t, Cmd: clitest.Command(nodes, "run", "job", "--", command)}
	program, _ := clitest.TempPath(t, clitest.RedlockName)
	if out, err := exec.Command("cp", r.Cmd.Path, program).CombinedOutput(); err != nil { // os.WriteFile risks ETXTBSY
		t.Fatalf("%v: %s", err, out)
	}
	r.Cmd.Path, r.Cmd.Stderr = program, &r.Stderr
	release := clitest.HoldLock(t, nodes, "job")
	r.Start()
	if err := os.Chmod(program, 0o600); err != nil {
		t.Fatal(err)
	}
	release()
	return r
}

// Until the command has started, redlock may not catch SIGTTOU, so under stty tostop a warning could stop it.
func TestGuardian_FailureIsReportedAfterCommandStarts(t *testing.T) {
	t.Parallel()
	const warning = "would survive if redlock is killed"
	nodes := redistest.URLs(redistest.Start(t, 1))
	runWithoutGuardian(t, nodes, "true").Expect(0, 1, warning)

	unstartable, _ := clitest.TempPath(t, "binary")
	clitest.WriteFile(t, unstartable, "\x00", 0o700)
	r := runWithoutGuardian(t, nodes, unstartable)
	if code := r.Wait(); code != 126 || strings.Contains(r.Stderr.String(), warning) {
		t.Errorf("exit code %d, stderr %q; want 126, without the warning", code, r.Stderr.String())
	}
}
