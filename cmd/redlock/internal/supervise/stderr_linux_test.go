package supervise_test

import (
	"errors"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// fullPipe returns a pipe on which a write blocks until r is read.
func fullPipe(t *testing.T) (r, w *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = r.Close(), w.Close() })
	fd := int(w.Fd())
	for err = syscall.SetNonblock(fd, true); err == nil; {
		_, err = syscall.Write(fd, make([]byte, os.Getpagesize()))
	}
	if !errors.Is(err, syscall.EAGAIN) {
		t.Fatal(err)
	}
	if err := syscall.SetNonblock(fd, false); err != nil {
		t.Fatal(err)
	}
	return r, w
}

// A stalled log collector delays the warnings about a finished job, but not the release of its lock.
func TestRun_ReleasesWhileStderrIsBlocked(t *testing.T) {
	t.Parallel()
	const step = `sh -c 'echo $$ >"$0.new"; mv "$0.new" "$0"; exec sleep 600' "$0" & until [ -e "$0" ]; do sleep 0.01; done`
	for name, tt := range map[string]struct {
		script, warning string
		code            int
	}{
		"killed leftovers": {step + "; exit 3", "killed the processes", 3},
		"another session":  {"setsid " + step + "; kill -TERM $$", sessionWarning, 143},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := redistest.Start(t, 3)
			pidFile, _ := clitest.TempPath(t, "pid")
			read, write := fullPipe(t)
			r := &clitest.Process{T: t, Cmd: clitest.Command(redistest.URLs(servers),
				"run", "--ttl", "1m", "--kill-after", "0", "job", "--", "sh", "-c", "exec 2>/dev/null; "+tt.script, pidFile)}
			r.Cmd.Stderr = write
			r.Start()
			_ = write.Close()
			redistest.Eventually(t, "the step runs", clitest.Exists(pidFile))
			killAfterTest(t, readPID(t, pidFile))

			clitest.AwaitFree(t, servers, "job")
			stderr, err := io.ReadAll(read)
			if err != nil {
				t.Fatal(err)
			}
			if code, text := r.Wait(), strings.TrimLeft(string(stderr), "\x00"); code != tt.code || !strings.Contains(text, tt.warning) {
				t.Errorf("exit code %d, stderr %q; want %d, with %q", code, text, tt.code, tt.warning)
			}
		})
	}
}
