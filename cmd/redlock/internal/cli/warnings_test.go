//go:build unix

package cli_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/internal/dispatch"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestRun_WarnsOfLongLock(t *testing.T) {
	t.Parallel()
	const warning = "redlock: warning: a lock lasts longer than --max-ttl"
	single := redistest.Start(t, 1)
	one, three := redistest.URLs(single), redistest.URLs(redistest.Start(t, 3))
	clitest.TryLock(t, one, "-q", "--restart-guard", "on", "--max-ttl", "100ms", "--min-hold", "30s", "ttl").
		ExpectText(0, "two holders; lower --ttl or raise --max-ttl in all clients, "+
			"but each restart then stops all locking for that long (ttl=10s, maxTTL=100ms)")
	clitest.AgeCards(t, single[0], time.Hour)
	cron := []string{"--restart-guard", "on", "--max-ttl", "30s", "--min-hold", "1m"}
	clitest.TryLock(t, one, append(cron, "-q", "quiet")...).Expect(0, 0, "")
	clitest.TryLock(t, one, append(cron, "told")...).ExpectText(0, "a restart of the master can end its minimum hold early")
	clitest.TryLock(t, one, "--ttl", "1h", "unguarded").Expect(0, 0, "")
	clitest.TryLock(t, three, "--min-hold", "1m", "covered").Expect(0, 0, "")
	clitest.TryLock(t, three, "--min-hold", "1h", "hold").Expect(0, 1, warning)
	clitest.TryLock(t, three, "-q", "--min-hold", "1h", "cron").Expect(0, 0, "")
}

// A shorter quarantine endangers only a lock that outlasts it.
func TestRun_QuietReportsShorterMaxTTLOnlyIfUnsafe(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 3))
	clitest.TryLock(t, nodes, "--max-ttl", "30s", "job").Expect(0, 0, "")
	clitest.TryLock(t, nodes, "-q", "job").Expect(0, 0, "")
	clitest.TryLock(t, nodes, "job").Expect(0, 1, "has a shorter --max-ttl")
	clitest.TryLock(t, nodes, "-q", "--ttl", "40s", "job").Expect(0, 1, "has a shorter --max-ttl")
}

func TestWarningLogger_SelectsByTopic(t *testing.T) {
	const danger = `redlock: warning: two holders (label=web\x1b). Raise --max-ttl.` + "\n"
	for quiet, want := range map[bool]string{true: danger, false: danger + "redlock: warning: use three\n"} {
		var out strings.Builder
		logs := dispatch.NewLogger(func() *slog.Logger { return cli.NewWarningLogger(&out, quiet) })
		logs.Log(dispatch.Danger, slog.LevelInfo, "redlock: all is well")
		logs.Log(dispatch.Availability, slog.LevelError, "redlock: no quorum")
		logs.Log(dispatch.Danger, slog.LevelError, "redlock: two holders",
			slog.String("label", "web\x1b"), slog.String("advice", "Raise WithMaxTTL."))
		logs.Log(dispatch.Advice, slog.LevelWarn, "redlock: use three")
		logs.Flush(t.Context())
		if out.String() != want {
			t.Errorf("quiet %v: got %q, want %q", quiet, out.String(), want)
		}
	}
}
