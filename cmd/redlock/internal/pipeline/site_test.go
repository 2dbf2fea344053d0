//go:build unix

package pipeline_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// site is a set of persistent masters that all vote, and a shell that uses them.
type site struct {
	*clitest.Shell

	t       *testing.T
	masters []*redistest.Server
}

func newSite(t *testing.T, masters int) *site {
	t.Helper()
	s := &site{Shell: clitest.NewShell(t), t: t}
	for range masters {
		s.masters = append(s.masters, redistest.StartConfigured(t, "appendonly yes\nappendfsync no"))
	}
	s.Setenv(env.Nodes, strings.Join(redistest.URLs(s.masters), ","))
	s.Setenv("REDLOCK_NODE_TIMEOUT", "5s")
	s.Expect(0, "", "doctor", "--wait", "30s")
	return s
}

// lock acquires the mutex qa for an hour, and returns its handle.
func (s *site) lock() string {
	s.t.Helper()
	return strings.TrimSpace(s.Expect(0, `^rl1\S+\n$`, "lock", "--for", "1h", "--wait", "30s", "qa"))
}

// use runs verify or unlock on the mutex qa.
func (s *site) use(command, handle string, code int, output string, flags ...string) {
	s.t.Helper()
	s.Expect(code, output, append([]string{command, "qa", "--handle", handle}, flags...)...)
}

// do runs a command on some of the masters.
func (s *site) do(command string, masters ...int) {
	s.t.Helper()
	var args []any
	for word := range strings.FieldsSeq(command) {
		args = append(args, word)
	}
	for _, i := range masters {
		locktest.WantErr(s.t, s.masters[i].DB.Do(s.t.Context(), args...).Err(), nil)
	}
}

// These commands take a master out of service without a restart, and bring it back.
const (
	deny  = "acl setuser default -@scripting"
	allow = "acl setuser default +@all"
)

// ttl returns how long a master keeps the mutex qa. It is negative if the master does not have it.
func (s *site) ttl(master int) time.Duration {
	return s.masters[master].DB.PTTL(s.t.Context(), "lock:qa").Val()
}

func (s *site) wantFree() {
	s.t.Helper()
	s.Expect(0, "qa mutex free", "status", "qa")
}

func (s *site) restart(master int) { s.masters[master].Reboot() }
