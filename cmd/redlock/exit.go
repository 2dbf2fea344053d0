package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"strings"
	"syscall"

	"github.com/redquorum/locks/redlock"
)

// Exit codes of redlock itself: 64, 69 and 75 follow sysexits.h, 124 follows timeout(1), and 126 and 127 follow the
// shell. Otherwise redlock exits with the command's code, or with exitSignal plus the signal that terminated it.
const (
	exitFailure       = 1
	exitUsage         = 64
	exitNoQuorum      = 69
	exitNotAcquired   = 75
	exitLeaseLost     = 124
	exitCannotExecute = 126
	exitNotFound      = 127
	exitSignal        = 128
)

// exitError is an error with an exit code. If err is nil, nothing is printed.
type exitError struct {
	code   int
	signal syscall.Signal // terminated the command or the wait, and is raised again on exit; 0: none
	err    error
}

func (e *exitError) Error() string {
	if e.err == nil {
		return ""
	}
	return e.err.Error()
}

func (e *exitError) Unwrap() error { return e.err }

// usageError returns the error for an invalid command line.
func usageError(format string, args ...any) error {
	return &exitError{code: exitUsage, err: fmt.Errorf(format, args...)}
}

func exitCode(err error) int {
	var e *exitError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &e):
		return e.code
	default:
		return exitFailure
	}
}

// exitSignalOf returns the signal to raise on exit, or 0.
func exitSignalOf(err error) syscall.Signal {
	if e, ok := errors.AsType[*exitError](err); ok {
		return e.signal
	}
	return 0
}

// lockError attaches an exit code to a library error. It returns nil if err is nil.
func lockError(err error, conflictCode int) error {
	code := exitFailure
	switch {
	case err == nil:
		return nil
	case errors.Is(err, redlock.ErrInvalid):
		code = exitUsage
	case errors.Is(err, redlock.ErrNoQuorum):
		code = exitNoQuorum
		err = withAuthAdvice(err)
	case errors.Is(err, redlock.ErrUndecided): // no other host is known to run the command
		code = exitNoQuorum
	case errors.Is(err, redlock.ErrNotAcquired):
		code = conflictCode
	}
	return &exitError{code: code, err: err}
}

// commandError attaches the shell's exit code to a failure to find or start the command. It adds a hint if argv looks
// like a shell command line, which similar tools accept.
func commandError(argv []string, err error) error {
	switch line := argv[0]; {
	case len(argv) > 1 || !strings.ContainsAny(line, " \t\n"):
	case escape(line) == line:
		err = fmt.Errorf("%w; to run a whole line, use a shell: -- sh -c %s", err, shellQuote(line))
	default: // no quoting on one line works in every shell
		err = fmt.Errorf("%w; to run a script, insert sh and -c before it", err)
	}
	code := exitCannotExecute
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		code = exitNotFound
	}
	return &exitError{code: code, err: err}
}
