package main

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

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestChild_DiesWithParent(t *testing.T) {
	t.Parallel()
	now := time.Now()
	server, clock := redistest.StartStill(t, now)
	nodes := []string{server.Addr}
	path, _ := tempPath(t, "stamps")
	r := start(t, nodes, "run", "--ttl", "1m", "job", "--", program(stampName), path)
	redistest.Eventually(t, "the command runs", exists(path))
	time.Sleep(500 * time.Millisecond) // exiting threads must not trigger Pdeathsig
	before := fileSize(t, path)
	redistest.Eventually(t, "the command goes on", func() bool { return fileSize(t, path) > before })
	_ = r.cmd.Process.Kill()
	r.wait()
	expectNoWrites(t, path)
	tryLock(t, nodes, "job").expectText(exitNotAcquired, "")
	clock.Set(now.Add(time.Minute + time.Second))
	tryLock(t, nodes, "job").expectText(0, "")
}

// PID 1 of a container adopts all orphans, which remain zombies until it reaps them.
func TestChild_OrphansReapedAsPID1(t *testing.T) {
	t.Parallel()
	if err := exec.Command("unshare", "--user", "--pid", "--fork", "true").Run(); err != nil {
		t.Skip("this test needs namespaces of its own: ", err)
	}
	script := "orphan=$(sleep 20 >/dev/null & echo $!); while kill $orphan 2>/dev/null; do sleep 0.02; done; exit 3"
	r := &cliProcess{t: t, cmd: redlockCommand(redistest.URLs(redistest.Start(t, 3)), "run", "job", "--", "sh", "-c", script)}
	r.cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWPID,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
	}
	r.start()
	if code := r.wait(); code != 3 {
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
			ready, isReady := tempPath(t, "ready")
			asked, isAsked := tempPath(t, "asked")
			script := "exec 2>/dev/null; trap 'echo TERM; touch " + isAsked + "' TERM; trap 'exit 3' HUP; touch " + isReady +
				"; while :; do sleep 0.02 & wait; done" // wait lets traps run immediately
			env := []string{"INVOCATION_ID=1", broadcastWindowVariable + "=3s"} // tolerate a busy machine
			r := startWithEnv(t, env, nodes, "run", "job", "--", "sh", "-c", script)
			redistest.Eventually(t, "the command runs", exists(ready))
			probe := awaitSignalProbe(r, 0)
			if all {
				for _, pid := range children(t, r.cmd.Process.Pid) {
					_ = syscall.Kill(pid, syscall.SIGTERM)
				}
			}
			_ = r.cmd.Process.Signal(syscall.SIGTERM)
			if all {
				awaitSignalProbe(r, probe)
			}
			redistest.Eventually(t, "the command was asked to end", exists(asked))
			_ = r.cmd.Process.Signal(syscall.SIGHUP) // only redlock gets it
			r.expect(3, 0, "")
			if r.stdout.String() != "TERM\n" {
				t.Errorf("the command got %q", r.stdout.String())
			}
		})
	}
}

// broadcastWindowVariable overrides broadcastWindow when the test binary runs as redlock.
const broadcastWindowVariable = "TEST_BROADCAST_WINDOW"

func init() {
	if d, err := time.ParseDuration(os.Getenv(broadcastWindowVariable)); err == nil {
		broadcastWindow = d
	}
}

// awaitSignalProbe returns the PID of the signal probe once it differs from last.
func awaitSignalProbe(r *cliProcess, last int) (probe int) {
	r.t.Helper()
	redistest.Eventually(r.t, "there is a witness", func() bool {
		probe = children(r.t, r.cmd.Process.Pid)["cat"]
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
	*cliProcess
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
	p := &pty{cliProcess: &cliProcess{t: t, cmd: redlockCommand(nodes)}, master: master}
	p.cmd.Path, p.cmd.Args = "/bin/sh", append([]string{"sh", "-m", "-c", `"$0" "$@"; exit $?`, program(redlockName)}, args...)
	p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr = slave, slave, slave
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	p.start()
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
	p.t.Helper()
	redistest.Eventually(p.t, "the terminal shows "+text, func() bool { return strings.Contains(p.output.String(), text) })
}

func (p *pty) enter(keys string) {
	p.t.Helper()
	if _, err := p.master.WriteString(keys); err != nil {
		p.t.Fatal(err)
	}
}

func (p *pty) expectExit(code int) {
	p.t.Helper()
	if got := p.wait(); got != code {
		p.t.Errorf("exit code %d, want %d; output %q", got, code, p.output.String())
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
