package acquire

import (
	"testing"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/redlock"
)

// With -q -E 0, as in a crontab, only a lock that is known to be taken passes silently.
func TestRun_UndecidedIsNoConflict(t *testing.T) {
	o := &Options{Quiet: true, conflictCode: 0}
	for err, want := range map[error]int{redlock.ErrNotAcquired: 0, redlock.ErrUndecided: cli.ExitNoQuorum} {
		if got := cli.ExitCode(o.acquireError(err)); got != want {
			t.Errorf("%v: exit code %d, want %d", err, got, want)
		}
	}
}
