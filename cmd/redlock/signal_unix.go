//go:build unix

package main

import (
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// broadcastWindow is how long the command, or the witness, may take to get a signal that was sent to all.
const broadcastWindow = 250 * time.Millisecond

// filterBroadcasts returns the signals that redlock has to pass on.
//
// Service managers often send TERM to redlock and to the command. Many commands take a second TERM for "end at once,
// without saving". So redlock waits a moment before it passes TERM on: by then a command that has got it has often
// ended.
//
// systemd sends TERM to every process of the service, and some commands take their time to end. So there redlock starts
// another process, the witness. If a signal ends the witness, it was sent to all.
func filterBroadcasts(signals <-chan os.Signal) <-chan os.Signal {
	forward := make(chan os.Signal)
	go func() {
		probe := startSignalProbe()
		for sig := range signals {
			if sig == syscall.SIGTERM || probe != nil {
				select {
				case ended := <-probe:
					probe = startSignalProbe()
					if time.Since(ended) < broadcastWindow {
						continue
					}
				case <-time.After(broadcastWindow):
				}
			}
			forward <- sig
		}
	}()
	return forward
}

// startSignalProbe starts a process that does nothing, and reports when it has ended. It returns nil if this is not a
// systemd service. The process has its own session, because signals to the group of redlock do not reach the command
// either, and so that it is not taken for a descendant of the command.
func startSignalProbe() <-chan time.Time {
	if os.Getenv("INVOCATION_ID") == "" {
		return nil
	}
	cmd := exec.Command("cat") // it ends with its input, and so with redlock
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if _, err := cmd.StdinPipe(); err != nil || cmd.Start() != nil {
		return nil
	}
	ended := make(chan time.Time, 1)
	go func() {
		_ = cmd.Wait()
		ended <- time.Now()
	}()
	return ended
}

var (
	// terminationSignals are the signals that are passed on to the command.
	terminationSignals = []os.Signal{unix.SIGINT, unix.SIGTERM, unix.SIGHUP, unix.SIGQUIT}

	// userSignals are passed on to the command alone, as they would terminate children that do not handle them.
	userSignals = []os.Signal{unix.SIGUSR1, unix.SIGUSR2}

	// discardedSignals are signals that must not stop or end this process while the command runs. TSTP (Ctrl-Z) would stop the
	// extensions but not the command. PIPE would end redlock, without a release, if nobody reads its messages. They are
	// caught and not ignored, as the command would ignore them too.
	discardedSignals = []os.Signal{unix.SIGTSTP, unix.SIGPIPE}
)

// raiseSignal ends this process by a signal if users end things with it. A shell ends its script only if the command was
// ended by INT itself. raiseSignal returns if the signal does nothing, as for the first process of a container.
func raiseSignal(sig syscall.Signal) {
	if !slices.Contains([]syscall.Signal{unix.SIGINT, unix.SIGTERM, unix.SIGHUP}, sig) || signal.Ignored(sig) || unix.Getpid() == 1 {
		return
	}
	signal.Reset(sig)
	_ = unix.Kill(unix.Getpid(), sig)
	<-time.After(time.Second) // the signal comes sooner
}
