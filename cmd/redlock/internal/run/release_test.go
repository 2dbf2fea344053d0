//go:build unix

package run_test

import (
	"testing"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// The TTL is so long that no renewal notices the fault before the command exits.
func TestRun_ReportsResultOfRelease(t *testing.T) {
	t.Parallel()
	takeOver := func(s *redistest.Server) { s.DB.Set(t.Context(), "lock:job", "rival", 0) }
	for name, tt := range map[string]struct {
		fault   func(*redistest.Server)
		flags   []string
		exit    string
		code    int
		message string
	}{
		"loss after success":     {takeOver, nil, "exit 0", cli.ExitLeaseLost, "lease lost"},
		"loss with --kill-after": {takeOver, []string{"--kill-after", "1m"}, "exit 0", cli.ExitLeaseLost, "lease lost"},
		"loss after failure":     {takeOver, nil, "exit 3", 3, "lease lost"},
		"loss after a signal":    {takeOver, nil, "kill -TERM $$", 143, "lease lost"},
		"outage after success":   {(*redistest.Server).Kill, nil, "exit 0", 0, "no quorum"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := redistest.Start(t, 1)
			r, resume := clitest.StartHolding(t, redistest.URLs(servers), tt.exit, append(tt.flags, "--ttl", "1h", "job")...)
			tt.fault(servers[0])
			resume()
			r.ExpectText(tt.code, tt.message)
		})
	}
}
