package main

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"syscall"
)

// child is the command: the process that redlock has started, and its descendants. child_unix.go and child_windows.go
// implement process for each system.
type child struct {
	process                 // as the system knows it
	exited  chan exitStatus // receives one
}

// exitStatus is how the command ended.
type exitStatus struct {
	code   int            // its exit code, or exitSignal plus the number of the signal
	signal syscall.Signal // the signal that has ended it; 0: none
}

// startChild starts the command with the standard streams of this process.
func startChild(path string, argv, env []string) (*child, error) {
	for _, sig := range discardedSignals {
		signal.Notify(make(chan os.Signal, 1), sig) // nobody listens
	}
	c := &child{exited: make(chan exitStatus, 1)}
	start := func(path string, argv []string) error {
		return c.start(&exec.Cmd{Path: path, Args: argv, Env: env, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr})
	}
	started := make(chan error, 1)
	go func() {
		// On Linux the child is killed when the thread that has started it ends. So this thread stays until the child is gone.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := start(path, argv)
		if errors.Is(err, syscall.ENOEXEC) && isText(path) {
			err = start("/bin/sh", append([]string{"sh", "--", path}, argv[1:]...))
		}
		started <- err
		if err == nil {
			c.exited <- c.reap()
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return c, nil
}

// notifyUnlessIgnored relays signals to c. If this process was told to ignore one, as nohup(1) does with HUP, it stays ignored here
// and in the command.
func notifyUnlessIgnored(c chan<- os.Signal, signals []os.Signal) {
	for _, sig := range signals {
		if !signal.Ignored(sig) {
			signal.Notify(c, sig)
		}
	}
}

// isText reports whether a file can be a shell script. Like a shell, it looks for NUL in the first line.
func isText(path string) bool {
	f, err := os.Open(path) //nolint:gosec // the user asked to run this file
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	line, _ := bufio.NewReader(f).ReadSlice('\n') // a partial line is enough
	return !slices.Contains(line, 0)
}
