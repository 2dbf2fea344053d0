package supervise_test

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

const sessionWarning = "in another session"

// startScript runs a script under redlock run --quiet, as if by systemd, from a shell that has a daemon of its own. It
// returns the ID of the process that runs "$0".
func startScript(t *testing.T, server *redistest.Server, script string) (r *clitest.Process, step int) {
	t.Helper()
	path, _ := clitest.TempPath(t, "step")
	for _, name := range []string{path, path + ".daemon"} {
		clitest.WriteFile(t, name, "echo $$ >$0.new; mv $0.new $0.pid; exec sleep 600\n", 0o600)
	}
	const shell = `setsid sh "$0" 2>/dev/null & until [ -e "$0.pid" ]; do sleep 0.01; done; exec "$@"`
	r = &clitest.Process{T: t, Cmd: clitest.Command([]string{server.Addr}, "run", "-q", "--keep-env", "--ttl", "6s", "job", "--",
		"sh", "-c", "exec 2>/dev/null; "+script, path, clitest.Program(clitest.RedlockName))}
	r.Cmd.Path, r.Cmd.Args = "/bin/sh", append([]string{"sh", "-c", shell, path + ".daemon"}, r.Cmd.Args...)
	r.Cmd.Env, r.Cmd.Stderr = append(r.Cmd.Env, "INVOCATION_ID=1"), &r.Stderr
	r.Start()
	redistest.Eventually(t, "the step runs", clitest.Exists(path+".pid"))
	step = readPID(t, path+".pid")
	killAfterTest(t, step)
	killAfterTest(t, readPID(t, path+".daemon.pid"))
	return r, step
}

func TestRun_ReportsOtherSessions(t *testing.T) {
	t.Parallel()
	const job = `'sleep 600 & echo $!; wait' | { read pid; echo $pid >$0.new; mv $0.new $0.pid; }` // that user cannot read $0
	for name, tt := range map[string]struct {
		script              string
		needsRoot, survives bool
	}{
		"setsid":     {`setsid sh "$0"; :`, false, true},
		"su -c":      {`su nobody -s /bin/sh -c ` + job, true, true},
		"runuser -u": {`runuser -u nobody -- sh -c ` + job, true, false},
		"child":      {`sh "$0"; :`, false, false},
		"nested":     {`env -u INVOCATION_ID "$1" run --node-timeout 3s inner -- sh "$0"; :`, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if _, err := exec.LookPath("runuser"); tt.needsRoot && (err != nil || os.Geteuid() != 0) {
				t.Skip("this test needs root and util-linux")
			}
			r, step := startScript(t, redistest.Start(t, 1)[0], tt.script)
			_ = r.Cmd.Process.Signal(syscall.SIGTERM)
			r.Wait()
			if stderr := r.Stderr.String(); isRunning(step) != tt.survives || strings.Contains(stderr, sessionWarning) != tt.survives {
				t.Errorf("the step runs: %t, want %t; stderr: %s", isRunning(step), tt.survives, stderr)
			}
		})
	}
}

func TestRun_DoesNotClaimToHaveEndedOtherSession(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t, 1)[0]
	r, _ := startScript(t, server, `setsid sh "$0"; :`)
	server.Kill()
	r.ExpectText(cli.ExitLeaseLost, sessionWarning)
	if stderr := r.Stderr.String(); strings.Contains(stderr, "was ended") {
		t.Errorf("stderr: %s", stderr)
	}
}
