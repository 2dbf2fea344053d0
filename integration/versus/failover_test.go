package versus_test

import (
	"context"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"golang.org/x/sync/errgroup"

	"github.com/redquorum/locks/integration/internal/masters"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// failoverTTL is redsync's default. A lock of under a second would expire before its clients follow the failover.
const failoverTTL = 8 * time.Second

// TestFailover counts the planned failovers of one master in which a lock is granted twice. Both libraries use
// Sentinel, and the master has two replicas and min-replicas-to-write. It runs only if REDLOCK_ROUNDS is set, as by
// make versus; the package faults tests such failovers in make test.
func TestFailover(t *testing.T) {
	playRounds(t, "Sentinel replaces the only master", failOver, map[string]opener{
		ours.name: openDefault, ours.name + " with the restart guard": openGuarded, redsyncs.name: openRedsyncExpert,
	})
}

// playRounds plays a fault with each library, and reports how often it went wrong.
func playRounds(t *testing.T, fault string, play func(*testing.T, opener) (wrong bool), libraries map[string]opener) {
	t.Helper()
	rounds, err := strconv.Atoi(os.Getenv("REDLOCK_ROUNDS"))
	if err != nil {
		t.Skip("REDLOCK_ROUNDS is not set")
	}
	for library, open := range libraries {
		var wrong atomic.Int32
		var running errgroup.Group
		running.SetLimit(10) // a round mostly waits
		for range rounds {
			running.Go(func() error {
				t.Run(library, func(t *testing.T) {
					if play(t, open) {
						wrong.Add(1)
					}
				})
				return nil
			})
		}
		_ = running.Wait()
		t.Logf("%s: %s: wrong in %d of %d rounds", fault, library, wrong.Load(), rounds)
		if library != redsyncs.name && wrong.Load() > 0 {
			t.Errorf("%d of %d rounds went wrong", wrong.Load(), rounds)
		}
		if library == redsyncs.name && rounds >= 20 && wrong.Load() == 0 {
			t.Errorf("none of %d rounds went wrong, contrary to the README", rounds)
		}
	}
}

// failOver lets a client take up to 20 new locks a second during a failover. Once the new master grants locks, a rival
// tries those that are still valid.
func failOver(t *testing.T, open opener) (wrong bool) {
	t.Helper()
	m, urls := masters.StartReplicated(t, 1)
	holder, rival := open(t, urls), open(t, urls)
	get(t, func(ctx context.Context) (lease, error) { return rival(ctx, "first use", false) }).release()
	held := map[string]lease{}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var holding errgroup.Group
	holding.Go(func() error {
		for i := 0; ctx.Err() == nil; i++ {
			if l, err := holder(ctx, strconv.Itoa(i), false); err == nil {
				held[strconv.Itoa(i)] = l
			}
			time.Sleep(pace)
		}
		return nil
	})
	m.Failover()
	redistest.Eventually(t, "the rival locks on the new master", func() bool {
		time.Sleep(pace)
		name := "probe " + time.Now().String()
		_, err := rival(ctx, name, false)
		return err == nil && m.DB.Exists(ctx, name).Val() == 1
	})
	stop()
	_ = holding.Wait()
	for name, first := range held {
		if second, err := rival(t.Context(), name, false); err == nil && first.valid() && second.valid() {
			return true
		}
	}
	return false
}

func openGuarded(t *testing.T, urls []string) func(ctx context.Context, name string, long bool) (lease, error) {
	t.Helper()
	return openOursWith(t, urls, redlock.WithKeyPrefix(""),
		redlock.WithRestartGuard(true), redlock.WithTTL(failoverTTL), redlock.WithMaxTTL(failoverTTL))
}

func openRedsyncExpert(t *testing.T, urls []string) func(ctx context.Context, name string, long bool) (lease, error) {
	t.Helper()
	return openRedsyncWith(t, urls, redsync.WithTries(1), redsync.WithExpiry(failoverTTL), redsync.WithSetNXOnExtend())
}
