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

// The exit codes of redlock itself. Otherwise it ends with the code of the command, or with exitSignal plus the number
// of the signal that has ended the command. 64, 69 and 75 come from sysexits.h, 124 from timeout(1), and 126 and 127
// from the shell.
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

// exitError is an error with its exit code. If err is nil, redlock prints nothing, as the command has said what is
// wrong.
type exitError struct {
	code   int
	signal syscall.Signal // the signal that has ended the command or the wait for the lock; redlock ends by it too. 0: none
	err    error
}

func (e *exitError) Error() string {
	if e.err == nil {
		return ""
	}
	return e.err.Error()
}

func (e *exitError) Unwrap() error { return e.err }

// usageError is the error for a command line that is not acceptable.
func usageError(format string, args ...any) error {
	return &exitError{code: exitUsage, err: fmt.Errorf(format, args...)}
}

// exitCode returns the exit code for err.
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

// exitSignalOf returns the signal by which redlock ends after err, or 0.
func exitSignalOf(err error) syscall.Signal {
	if e, ok := errors.AsType[*exitError](err); ok {
		return e.signal
	}
	return 0
}

// lockError gives an error of the library its exit code.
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

// commandError is the error if the command was not found or did not start. It has the exit code of a shell. Other tools
// accept a whole line as the command, so the error helps those who try this here.
func commandError(argv []string, err error) error {
	if len(argv) == 1 && strings.ContainsAny(argv[0], " \t\n") {
		err = fmt.Errorf("%w; to run a whole line, use a shell: -- sh -c %q", err, argv[0])
	}
	code := exitCannotExecute
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		code = exitNotFound
	}
	return &exitError{code: code, err: err}
}
