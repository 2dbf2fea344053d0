//go:build unix

package main

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestRun_WarnsOfLongLock(t *testing.T) {
	t.Parallel()
	const warning = "redlock: warning: a lock lasts longer than --max-ttl"
	one, three := redistest.URLs(redistest.Start(t, 1)), redistest.URLs(redistest.Start(t, 3))
	tryLock(t, one, "-q", "--restart-guard", "on", "--max-ttl", "100ms", "ttl").expectText(0, warning)
	tryLock(t, one, "--ttl", "1h", "unguarded").expect(0, 0, "")
	tryLock(t, three, "--min-hold", "1m", "covered").expect(0, 0, "")
	tryLock(t, three, "--min-hold", "1h", "hold").expect(0, 1, warning)
	tryLock(t, three, "-q", "--min-hold", "1h", "cron").expect(0, 0, "")
}

func TestWarningLogger_PrintsUnlistedWarnings(t *testing.T) {
	var out strings.Builder
	logger := new(clientConfig).newWarningLogger(&out, true)
	logger.Info("redlock: all is well")
	logger.Error("redlock: no quorum: nothing can be locked")
	logger.Error("redlock: two holders", slog.String("label", "web\x1b"), slog.String("advice", "Raise WithMaxTTL."))
	if want := `redlock: warning: two holders (label=web\x1b). Raise --max-ttl.` + "\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
