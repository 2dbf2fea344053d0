package redistest

import (
	_ "embed"
	"encoding/binary"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
	"time"
)

//go:embed testdata/clock.c
var clockSource []byte

// A Clock is the wall clock of a server. Only [Clock.Set] changes it.
type Clock struct {
	tb   testing.TB
	file *os.File
}

// StartStill starts a server whose wall clock, which governs key expiry, is stopped at now. It requires a C compiler,
// and skips the test outside Linux.
//
// Active expiration is disabled, because Redis 8 would remove some keys a millisecond early.
func StartStill(tb testing.TB, now time.Time) (*Server, *Clock) {
	tb.Helper()
	if runtime.GOOS != "linux" {
		tb.Skip("stopping a server's clock needs LD_PRELOAD")
	}
	Require(tb)
	Tool(tb, "cc")
	dir := tb.TempDir()
	source, library := filepath.Join(dir, "clock.c"), filepath.Join(dir, "clock.so")
	if err := os.WriteFile(source, clockSource, 0o600); err != nil {
		tb.Fatal(err)
	}
	if out, err := exec.Command("cc", "-shared", "-fPIC", "-O1", "-o", library, source).CombinedOutput(); err != nil {
		tb.Fatalf("cc: %v\n%s", err, out)
	}
	file, err := os.Create(filepath.Join(dir, "now"))
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = file.Close() })
	c := &Clock{tb: tb, file: file}
	c.Set(now)
	env := []string{"env", "LD_PRELOAD=" + library, "CLOCK_FILE=" + file.Name()}
	s := StartAt(tb, "127.0.0.1:"+FreePort(tb), env, "--enable-debug-command yes")
	s.WaitUp()
	if err := s.DB.Do(tb.Context(), "DEBUG", "SET-ACTIVE-EXPIRE", "0").Err(); err != nil {
		tb.Fatal(err)
	}
	return s, c
}

// Set sets the clock to now, to the microsecond.
func (c *Clock) Set(now time.Time) {
	c.tb.Helper()
	if _, err := c.file.WriteAt(binary.NativeEndian.AppendUint64(nil, uint64(now.UnixMicro())), 0); err != nil {
		c.tb.Fatal(err)
	}
}
