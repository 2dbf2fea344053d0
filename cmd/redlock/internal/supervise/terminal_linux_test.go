package supervise_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/cmd/redlock/internal/supervise"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

const ctrlC, ctrlZ = "\x03", "\x1a"

// pty is a terminal with a shell that runs redlock as a job.
type pty struct {
	*clitest.Process
	master *os.File
	output redistest.Log
	seen   int // the length of the output that awaitOutput has consumed
}

// startPTY starts redlock on a terminal. The shell ends with redlock's exit code, or once redlock is stopped.
func startPTY(t *testing.T, nodes []string, args ...string) *pty {
	t.Helper()
	shell := clitest.Command(nodes)
	shell.Path, shell.Args = "/bin/sh", append([]string{"sh", "-m", "-c", `"$0" "$@"; exit $?`, shell.Path}, args...)
	return startOnPTY(t, shell)
}

// startOnPTY starts shell as the leader of a session with a new terminal.
func startOnPTY(t *testing.T, shell *exec.Cmd) *pty {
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
	p := &pty{Process: &clitest.Process{T: t, Cmd: shell}, master: master}
	p.Cmd.Stdin, p.Cmd.Stdout, p.Cmd.Stderr = slave, slave, slave
	p.Cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	p.Start()
	go p.read()
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the terminal shows:\n%s", &p.output)
			supervise.KillSession(shell.Process.Pid)
		}
	})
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
	redistest.Eventually(p.T, "the terminal shows "+text, func() bool {
		before, _, found := strings.Cut(p.output.String()[p.seen:], text)
		if found {
			p.seen += len(before) + len(text)
		}
		return found
	})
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

// terminalScripts are the programs that the dialogs use.
var terminalScripts = map[string]string{
	"ask":   `printf 'go on? ' >&2; read a </dev/tty; echo "answer=$a"`,
	"await": `until eval "$1"; do sleep 0.02; done 2>/dev/null`,
	"state": `read _ _ state _ </proc/$1/stat; echo "state=$state"`,
	"rival": `redlock run -q --wait 0 "$1" -- true; echo "rival=$?"`,

	"report": `echo $PPID >redlock.pid; "$@" >&2; echo page; await '[ -e paged ]'`,
	"pager":  `echo $$ >pager.pid; read page; "$@" </dev/tty; echo more:; read key </dev/tty; echo "key=$key"; rival a; touch paged`,

	"console": `trap "${1:--}" INT; echo $PPID >redlock.pid; ask; touch asked; while :; do sleep 0.02; done`,
	"confirm": `read _ _ _ _ group _ _ owner _ </proc/$$/stat; if [ $group = $owner ]; then ask; else echo skipped; fi`,
	"restore": `exec bash -c 'exec redlock run b -- sh -c "touch started; cat" < <(await "[ -e started ]"; ask)'`,
}

// terminalDialogs alternate between the keys that a user types into bash and the output to wait for.
var terminalDialogs = map[string][]string{
	"a pager reads a key": {
		"redlock run a -- report ask | pager\n", "go on? ", "yes\n", "more:", "f\n", "key=f", "", "rival=75",
	},
	"a pager changes the terminal's mode": {
		"redlock run a -- report ask | pager stty -echo\n", "go on? ", "yes\n", "more:", "f\n", "key=f", "", "rival=75",
	},
	"a pager in the background waits for fg": {
		"redlock run a -- report | pager &\n", "more:",
		"await 'state $(cat pager.pid) | grep -q =T'; await 'state $(cat redlock.pid) | grep =S'\n", "state=S",
		"fg\nf\n", "key=f", "", "rival=75",
	},
	"a nested command asks": {
		"redlock run --keep-env a -- redlock run b -- ask; echo code=$?\n", "go on? ", "yes\n", "answer=yes", "", "code=0",
	},
	"the input of a nested command asks": {
		"redlock run --keep-env a -- restore\n", "go on? ", "yes\n", "answer=yes",
	},
	"the input of a nested command asks without the variable": {
		"redlock run --keep-env a -- env -u _REDLOCK_GROUPS restore\n", "go on? ", "yes\n", "answer=yes",
	},
	"Ctrl-C ends the script": {
		"bash -c 'redlock run a -- console; exit 0'\n", "go on? ", "yes\n", "answer=yes", ctrlC, "shell> ",
		"echo code=$?\n", "code=130",
	},
	"Ctrl-C reaches the caller after the release": {
		"sh -c 'redlock run a -- sh -c \"sleep 1 & exec console\"; exit 0'\n", "go on? ", "yes\n", "answer=yes", ctrlC, "shell> ",
		"rival a\n", "rival=0",
	},
	"a handled Ctrl-C spares the script": {
		"sh -c 'redlock run a -- console \"exit 130\"; echo code=$?; ask'\n", "go on? ", "yes\n", "answer=yes", ctrlC, "code=130",
		"no\n", "answer=no",
	},
	"a forwarded SIGINT spares the script": {
		"(await '[ -e asked ]'; kill -INT $(cat redlock.pid)) & sh -c 'redlock run a -- console; echo code=$?'\n", "go on? ",
		"yes\n", "code=130",
	},
	"a paused process of the script stays paused": {
		"sh -c 'sleep 60 & kill -STOP $!; redlock run a -- ask; state $!; kill -KILL $!'\n", "go on? ", "yes\n", "state=T",
	},
	"a command starts in the background": {
		"redlock run a -- confirm\n", "skipped",
	},
	"--foreground lends the terminal": {
		"sh -c 'redlock run --foreground a -- confirm; confirm'\n", "go on? ", "yes\n", "answer=yes", "no\n", "answer=no",
	},
	"--foreground leaves the terminal to the shell of a background job": {
		"redlock run --foreground a -- confirm & wait\n", "skipped",
	},
	"--foreground returns the terminal if the command cannot start": {
		"echo '#!/missing' >bad; chmod +x bad; sh -c 'redlock run --foreground a -- bad; confirm'\n", "go on? ", "no\n", "answer=no",
	},
}

func TestTerminal_Dialogs(t *testing.T) {
	t.Parallel()
	for name, dialog := range terminalDialogs {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := redistest.Start(t, 1)
			shell := clitest.Script(t.TempDir(), redistest.URLs(servers), "PS1='shell> ' exec bash --norc --noediting +H -i")
			shell.Env = append(shell.Env, "HISTFILE=", "REDLOCK_TTL=1m")
			for file, text := range terminalScripts {
				clitest.WriteScript(t, filepath.Join(shell.Dir, file), text)
			}
			p := startOnPTY(t, shell)
			p.awaitOutput("shell> ")
			for step := range slices.Chunk(dialog, 2) {
				p.enter(step[0])
				p.awaitOutput(step[1])
			}
			clitest.AwaitFree(t, servers, "[ab]")
		})
	}
}
