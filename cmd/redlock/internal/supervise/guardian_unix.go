//go:build unix

package supervise

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// guardianArgument makes this program a guardian. It is not a subcommand, so that help and completion omit it.
const guardianArgument = "__guardian"

// helperMark is in the environment of redlock's own helper processes, so that neither it nor an enclosing redlock
// reports them as survivors of the command.
const helperMark = "_REDLOCK_HELPER=1"

// guardian is a second redlock process that kills the command's processes if redlock dies, since nothing renews their
// lock any more. It notices the death when its standard input, a pipe from redlock, is closed.
type guardian struct {
	pid  int // 0: there is none
	pipe io.WriteCloser
}

// start starts the guardian with the environment of the command. It has its own session, so that it survives signals
// to redlock's process group and is not mistaken for a descendant of the command.
func (g *guardian) start(env []string) error {
	if os.Getpid() == 1 { // all processes of a container die with it
		return nil
	}
	path, err := "/proc/self/exe", error(nil) // works even if an upgrade has replaced the file
	if runtime.GOOS != "linux" {
		if path, err = os.Executable(); err != nil {
			return err
		}
	}
	cmd := &exec.Cmd{
		Path: path, Args: []string{"redlock", guardianArgument}, Env: append([]string{helperMark}, env...),
		SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	if g.pipe, err = cmd.StdinPipe(); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	g.pid = cmd.Process.Pid
	session, _ := unix.Getsid(0) // cannot fail for the caller
	g.tell(session)
	g.tell(unix.Getpgrp())
	return cmd.Process.Release() // process.reap waits for every child
}

// tell sends the guardian the next of the IDs that RunGuardian reads.
func (g *guardian) tell(id int) {
	if g.pid != 0 {
		_, _ = fmt.Fprintln(g.pipe, id) // fails only if somebody has killed the guardian
	}
}

// stop ends the guardian, and reaps it because the init process of a container may not. It must not be called while
// process.reap runs.
func (g *guardian) stop() {
	if g.pid == 0 {
		return
	}
	if id, err := unix.Wait4(g.pid, nil, unix.WNOHANG, nil); id == 0 && err == nil { // otherwise the ID may be reused
		_ = unix.Kill(g.pid, unix.SIGKILL)
		_, _ = unix.Wait4(g.pid, nil, 0, nil)
	}
	_ = g.pipe.Close()
}

// RunGuardian does the work of a guardian if args ask for it, and reports whether they do.
func RunGuardian(args []string) bool {
	if len(args) != 1 || args[0] != guardianArgument {
		return false
	}
	signal.Ignore(terminationSignals...) // a supervisor may send TERM to all processes, and later KILL only to redlock
	signal.Ignore(userSignals...)
	var session, redlockGroup, commandGroup int
	if n, _ := fmt.Fscan(os.Stdin, &session, &redlockGroup, &commandGroup); n < 2 {
		return true // redlock died before it started the command
	}
	_, _ = io.Copy(io.Discard, os.Stdin)

	// Processes may create new groups until they are killed, so the search is repeated.
	for start := time.Now(); time.Since(start) < killTimeout; <-time.After(leftoverPollInterval) {
		groups := abandonedGroups(session, redlockGroup, commandGroup)
		if commandGroup > 1 { // kill(2) gives 0 and -1 special meanings
			_ = unix.Kill(-commandGroup, unix.SIGKILL)
		}
		for group := range groups {
			_ = unix.Kill(-group, unix.SIGKILL)
		}
		if len(groups) == 0 {
			break
		}
	}
	return true
}
