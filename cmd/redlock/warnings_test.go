//go:build unix

package main

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/dispatch"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestRun_WarnsOfLongLock(t *testing.T) {
	t.Parallel()
	const warning = "redlock: warning: a lock lasts longer than --max-ttl"
	single := redistest.Start(t, 1)
	one, three := redistest.URLs(single), redistest.URLs(redistest.Start(t, 3))
	tryLock(t, one, "-q", "--restart-guard", "on", "--max-ttl", "100ms", "ttl").expectText(0, "two holders")
	ageCards(t, single[0], time.Hour)
	cron := []string{"--restart-guard", "on", "--max-ttl", "30s", "--min-hold", "1m"}
	tryLock(t, one, append(cron, "-q", "quiet")...).expect(0, 0, "")
	tryLock(t, one, append(cron, "told")...).expectText(0, "a restart of the master can end its minimum hold early")
	tryLock(t, one, "--ttl", "1h", "unguarded").expect(0, 0, "")
	tryLock(t, three, "--min-hold", "1m", "covered").expect(0, 0, "")
	tryLock(t, three, "--min-hold", "1h", "hold").expect(0, 1, warning)
	tryLock(t, three, "-q", "--min-hold", "1h", "cron").expect(0, 0, "")
}

// A shorter quarantine endangers only a lock that outlasts it.
func TestRun_QuietReportsShorterMaxTTLOnlyIfUnsafe(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 3))
	tryLock(t, nodes, "--max-ttl", "30s", "job").expect(0, 0, "")
	tryLock(t, nodes, "-q", "job").expect(0, 0, "")
	tryLock(t, nodes, "job").expect(0, 1, "has a shorter --max-ttl")
	tryLock(t, nodes, "-q", "--ttl", "40s", "job").expect(0, 1, "has a shorter --max-ttl")
}

func TestWarningLogger_SelectsByTopic(t *testing.T) {
	const danger = `redlock: warning: two holders (label=web\x1b). Raise --max-ttl.` + "\n"
	for quiet, want := range map[bool]string{true: danger, false: danger + "redlock: warning: use three\n"} {
		var out strings.Builder
		logs := dispatch.NewLogger(func() *slog.Logger { return newWarningLogger(&out, quiet) })
		logs.Log(dispatch.Danger, slog.LevelInfo, "redlock: all is well")
		logs.Log(dispatch.Availability, slog.LevelError, "redlock: no quorum")
		logs.Log(dispatch.Danger, slog.LevelError, "redlock: two holders",
			slog.String("label", "web\x1b"), slog.String("advice", "Raise WithMaxTTL."))
		logs.Log(dispatch.Advice, slog.LevelWarn, "redlock: use three")
		if logs.Flush(t.Context()); out.String() != want {
			t.Errorf("quiet %v: got %q, want %q", quiet, out.String(), want)
		}
	}
}
