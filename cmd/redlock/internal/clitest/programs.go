//go:build unix

package clitest

import (
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/root"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// The test binary doubles as these programs, depending on the name it is invoked by.
const (
	RedlockName = "redlock"
	StampName   = "stamp"
)

// programs is the directory of symlinks to the test binary, set by Main.
var programs string

// Program returns the path of one of the programs.
func Program(name string) string { return filepath.Join(programs, name) }

// Main returns the exit code for the TestMain of a package that uses this one.
func Main(m *testing.M) int {
	switch filepath.Base(os.Args[0]) {
	case RedlockName:
		return root.Main()
	case StampName:
		writeStamps(os.Args[1])
		return 0
	default:
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP) // under nohup(1), children would inherit SIG_IGN
		return withPrograms(m)
	}
}

func withPrograms(m *testing.M) int {
	self, err := os.Executable()
	if err != nil {
		panic(err)
	}
	programs, err = os.MkdirTemp("", "redlock")
	if err != nil {
		panic(err)
	}
	defer func() { _ = os.RemoveAll(programs) }()
	for _, name := range []string{RedlockName, StampName} {
		if err := os.Symlink(self, Program(name)); err != nil {
			panic(err)
		}
	}
	return m.Run()
}

// writeStamps appends a timestamp to a file every 10 ms for a minute. It records SIGTERM without exiting.
func writeStamps(path string) {
	term := make(chan os.Signal, 8)
	signal.Notify(term, syscall.SIGTERM) // before the file exists, as tests wait for that
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		panic(err)
	}
	end := time.After(time.Minute)
	ticker := time.NewTicker(10 * time.Millisecond)
	for {
		select {
		case <-ticker.C:
			fmt.Fprintf(f, "%d\n", time.Now().UnixNano())
		case <-term:
			fmt.Fprintf(f, "TERM %d\n", time.Now().UnixNano())
		case <-end:
			return
		}
	}
}

// SplitArgs splits at single spaces. A trailing space yields an empty argument, as in shell completion.
func SplitArgs(args string) []string {
	if args == "" {
		return nil
	}
	return strings.Split(args, " ")
}

// RunInProcess runs a command line in this process, with its environment.
func RunInProcess(args ...string) (code int, stdout, stderr string) {
	var out, err redistest.Log
	code = cli.ExitCode(root.Execute(args, &out, &err))
	return code, out.String(), err.String()
}
