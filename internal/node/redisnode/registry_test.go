package redisnode

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestRegistry_CountsRestartsButNotReconnections(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	r := &ServerRegistry{Guard: node.NewRestartGuard("lock", time.Minute)}
	n := serve(t, r.Open(s.Addr, &redis.Options{Addr: s.Addr}, timeout))
	wantRestarts := func(want int32) {
		t.Helper()
		redistest.Eventually(t, "the master replies", func() bool {
			return nodetest.Ask(n, op(node.Verify, "a", "holder")).Verdict == node.Refused
		})
		if got := r.Guard.Restarts(); got != want {
			t.Errorf("%d restarts, want %d", got, want)
		}
	}
	wantRestarts(0)
	s.DB.ClientKillByFilter(t.Context(), "TYPE", "normal")
	wantRestarts(0)
	s.Kill()
	s.Restart()
	wantRestarts(1)
}
