package run

import (
	"slices"
	"strings"
	"testing"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/redlock"
)

// With -q -E 0, as in a crontab, only a lock that is known to be taken passes silently.
func TestRun_UndecidedIsNoConflict(t *testing.T) {
	o := &options{quiet: true, conflictCode: 0}
	for err, want := range map[error]int{redlock.ErrNotAcquired: 0, redlock.ErrUndecided: cli.ExitNoQuorum} {
		if got := cli.ExitCode(o.acquireError(err)); got != want {
			t.Errorf("%v: exit code %d, want %d", err, got, want)
		}
	}
}

func TestLeftoversError_RecommendsSetsidOnlyOnUnix(t *testing.T) {
	for goos, want := range map[string]bool{"linux": true, "darwin": true, "windows": false} {
		if err := leftoversError(goos); strings.Contains(err.Error(), "setsid") != want {
			t.Errorf("%s: %q: mentions setsid = %t, want %t", goos, err, !want, want)
		}
	}
}

func TestWithoutSecrets_OpenEnvNamesKeepEnv(t *testing.T) {
	t.Setenv(env.Nodes, "a:1")
	for _, entry := range withoutSecrets() {
		if name, value, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "REDLOCK_") {
			t.Setenv(name, value)
		}
	}
	t.Setenv(env.Nodes, "")
	if _, err := redlock.OpenEnv(); err == nil || !strings.Contains(err.Error(), "--keep-env") {
		t.Errorf("OpenEnv: %v", err)
	}
}

func TestStrayNameWarnings_SearchOnlyUpToMaxNames(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	for before, want := range map[int]int{redlock.MaxNames - 1: 1, redlock.MaxNames: 0} {
		names := append(slices.Repeat([]string{"job"}, before), "ssh")
		if got := strayNameWarnings(names); len(got) != want {
			t.Errorf("a command after %d names: warnings %q, want %d", before, got, want)
		}
	}
}
