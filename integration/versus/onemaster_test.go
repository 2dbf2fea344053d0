package versus_test

import (
	"context"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"

	"github.com/redquorum/locks/integration/internal/masters"
	"github.com/redquorum/locks/redlock"
)

// TestOnlyMasterRestarts counts the empty restarts of one master that give a held lock a second holder. Both libraries
// have their default settings.
func TestOnlyMasterRestarts(t *testing.T) {
	playRounds(t, "the only master restarts empty", restartOnlyMaster, map[string]opener{
		ours.name: openDefault,
		redsyncs.name: func(t *testing.T, urls []string) func(context.Context, string, bool) (lease, error) {
			t.Helper()
			return openRedsyncWith(t, urls, redsync.WithTries(1))
		},
	})
}

func openDefault(t *testing.T, urls []string) func(ctx context.Context, name string, long bool) (lease, error) {
	t.Helper()
	return openOursWith(t, urls, redlock.WithKeyPrefix(""))
}

// restartOnlyMaster lets a running client and a new one try the lock for two seconds after the restart.
func restartOnlyMaster(t *testing.T, open opener) (wrong bool) {
	t.Helper()
	all := masters.Start(t, 1)
	urls := direct(all)
	holder, running := open(t, urls), open(t, urls)
	get(t, func(ctx context.Context) (lease, error) { return running(ctx, name, false) }).release()
	held := get(t, func(ctx context.Context) (lease, error) { return holder(ctx, name, false) })
	all[0].Kill()
	all[0].Restart()
	rivals := []func(context.Context, string, bool) (lease, error){open(t, urls), running}
	for began := time.Now(); time.Since(began) < 2*time.Second; time.Sleep(pace) {
		for _, try := range rivals {
			if second, err := try(t.Context(), name, false); err == nil {
				return held.valid() && second.valid()
			}
		}
	}
	return false
}
