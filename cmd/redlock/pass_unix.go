//go:build unix

package main

import (
	"os"
	"os/exec"
	"syscall"
	"time"
)

// another is how long the command, or the witness, may take to get a signal that was sent to all.
const another = 250 * time.Millisecond

// passOn returns the signals that redlock has to pass on.
//
// Service managers often send TERM to redlock and to the command. Many commands take a second TERM for "end at once,
// without saving". So redlock waits a moment before it passes TERM on: by then a command that has got it has often
// ended.
//
// systemd sends TERM to every process of the service, and some commands take their time to end. So there redlock starts
// another process, the witness. If a signal ends the witness, it was sent to all.
func passOn(signals <-chan os.Signal) <-chan os.Signal {
	missed := make(chan os.Signal)
	go func() {
		witness := startWitness()
		for sig := range signals {
			if sig == syscall.SIGTERM || witness != nil {
				select {
				case ended := <-witness:
					witness = startWitness()
					if time.Since(ended) < another {
						continue
					}
				case <-time.After(another):
				}
			}
			missed <- sig
		}
	}()
	return missed
}

// startWitness starts a process that does nothing, and reports when it has ended. It returns nil if this is not a
// systemd service. The process has its own session, because signals to the group of redlock do not reach the command
// either, and so that it is not taken for a descendant of the command.
func startWitness() <-chan time.Time {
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
