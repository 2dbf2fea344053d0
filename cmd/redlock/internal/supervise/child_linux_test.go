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

	"golang.org/x/sys/unix"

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

// pty is a terminal with a shell that runs redlock as a job.
type pty struct {
	*clitest.Process
	master *os.File
	output redistest.Log
}

// startPTY starts redlock on a terminal. The shell ends with redlock's exit code, or once redlock is stopped.
func startPTY(t *testing.T, nodes []string, args ...string) *pty {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip("this test needs /dev/ptmx: ", err)
	}
	t.Cleanup(func() { master.Close() })
	number, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	slave, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer slave.Close()
	p := &pty{Process: &clitest.Process{T: t, Cmd: clitest.Command(nodes)}, master: master}
	p.Cmd.Path, p.Cmd.Args = "/bin/sh", append([]string{"sh", "-m", "-c", `"$0" "$@"; exit $?`, clitest.Program(clitest.RedlockName)}, args...)
	p.Cmd.Stdin, p.Cmd.Stdout, p.Cmd.Stderr = slave, slave, slave
	p.Cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	p.Start()
	go p.read()
	return p
}

func (p *pty) read() {
	buf := make([]byte, 1024)
	for {
		n, err := p.master.Read(buf)
		if err != nil {
			return
		}
		_, _ = p.output.Write(buf[:n])
	}
}

func (p *pty) awaitOutput(text string) {
	p.T.Helper()
	redistest.Eventually(p.T, "the terminal shows "+text, func() bool { return strings.Contains(p.output.String(), text) })
}

func (p *pty) enter(keys string) {
	p.T.Helper()
	if _, err := p.master.WriteString(keys); err != nil {
		p.T.Fatal(err)
	}
}

func (p *pty) expectExit(code int) {
	p.T.Helper()
	if got := p.Wait(); got != code {
		p.T.Errorf("exit code %d, want %d; output %q", got, code, p.output.String())
	}
}

// The command starts in the background. Ctrl-Z suspends neither the command nor renewal.
func TestChild_GetsTerminalOnRead(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 3))
	const ctrlC, ctrlZ = "\x03", "\x1a"

	p := startPTY(t, nodes, "run", "read", "--", "sh", "-c", "echo ready; read a; echo got:$a; read b; echo got:$b; exit 7")
	p.awaitOutput("ready")
	p.enter(ctrlZ + "one\n")
	p.awaitOutput("got:one")
	p.enter(ctrlZ + "two\n")
	p.awaitOutput("got:two")
	p.expectExit(7)

	for _, first := range []string{"", "read a; "} { // in the background, and in the foreground
		p = startPTY(t, nodes, "run", "interrupt", "--", "sh", "-c",
			"trap 'exit 8' INT; echo ready; "+first+"echo set; while :; do sleep 0.02; done")
		p.awaitOutput("ready")
		p.enter("\n")
		p.awaitOutput("set")
		p.enter(ctrlC)
		p.expectExit(8)
	}
}
