package redistest

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
)

// fatalRecorder records the message of Fatalf instead of failing the test.
type fatalRecorder struct {
	testing.TB
	message string
}

func (r *fatalRecorder) Fatalf(format string, args ...any) {
	r.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestStart_ReportsEarlyExit(t *testing.T) {
	Require(t)
	r := &fatalRecorder{TB: t}
	var start sync.WaitGroup
	start.Go(func() { Start(r, 1, "--maxmemory-policy", "mistyped") })
	start.Wait()
	if _, output, _ := strings.Cut(r.message, "exited before it was up:"); !strings.Contains(output, "mistyped") {
		t.Errorf("the test fails with %q, want the server's own error", r.message)
	}
}

// Tests count a server's connections right after WaitUp.
func TestWaitUp_LeavesOneConnection(t *testing.T) {
	s := Start(t, 1)[0]
	for range 500 {
		s.WaitUp()
		if clients := s.DB.ClientList(t.Context()).Val(); strings.Count(clients, "\n") != 1 {
			t.Fatalf("want only the connection of s.DB, got:\n%s", clients)
		}
	}
}

func TestRequiredArgs_OnlyForNewRedis(t *testing.T) {
	for version, want := range map[string]bool{
		"Redis server v=7.0.15 sha=0": false,
		"Redis server v=8.8.0 sha=0":  false,
		"Redis server v=8.12.0 sha=0": true,
		"Redis server v=10.0.1 sha=0": true,
		"Valkey server v=9.1.0 sha=0": false,
	} {
		if args := requiredArgs(version); (args != nil) != want {
			t.Errorf("%s gets the arguments %q", version, args)
		}
	}
}
