package redlock_test

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// clientsOf returns handles of one lock, of a client each.
func clientsOf(t *testing.T, kind string, n int, servers []*redistest.Server) (lockers []redlock.Locker) {
	t.Helper()
	for range n {
		lockers = append(lockers, kinds[kind](openReal(t, servers), redlock.WithTTL(time.Minute)))
	}
	return lockers
}

// Subscriptions are cut again and again on all servers: exclusion and service stay, and nothing is left.
func TestSubscriptionsThatAreKilledComeBack(t *testing.T) {
	t.Parallel()
	redistest.Require(t)
	for _, kind := range []string{"mutex", "fair group", "one permit", "writer"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			servers := redistest.Start(t, 3)
			ctx, cancel := context.WithCancel(t.Context())
			killed := make(chan struct{})
			go func() {
				defer close(killed)
				for ctx.Err() == nil {
					time.Sleep(rand.N(100 * ms))
					for _, s := range servers {
						s.DB.ClientKillByFilter(ctx, "TYPE", "pubsub")
					}
				}
			}()
			takeTurns(t, 5, clientsOf(t, kind, 4, servers)...)
			cancel()
			<-killed
			wantNothingLeft(t, servers)
		})
	}
}

// Without the right to any channel all still works, by the poll.
func TestWaitingWorksWithoutChannels(t *testing.T) {
	t.Parallel()
	redistest.Require(t)
	for _, kind := range []string{"mutex", "fair", "group", "one permit", "writer"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			servers := redistest.Start(t, 3)
			for _, s := range servers {
				s.ACL(t, "default resetchannels")
			}
			takeTurns(t, 3, clientsOf(t, kind, 4, servers)...)
			wantNothingLeft(t, servers)
		})
	}
}
