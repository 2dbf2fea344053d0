//go:build compat

package compat_test

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/redisnode"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/masters"
)

// Even a release that cannot resume permits must count a detached or resumed one, and be woken when that is returned.
func TestReleases_RespectHandedPermits(t *testing.T) {
	for _, dir := range releaseTrees(t) {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			t.Parallel()
			released, urls := buildWorker(t, dir), masters.Start(t, 3)
			holder, waiter := start(t, released, "semaphore", urls), start(t, released, "semaphore", urls)
			open := func() (*redlock.Client, *redlock.Semaphore) {
				client := locktest.OpenURLs(t, urls)
				semaphore := client.Semaphore(t.Name(), 2, redlock.WithTTL(time.Minute))
				return client, semaphore
			}
			holder.call("acquire")
			client, semaphore := open()
			lease := locktest.Acquire(t, semaphore)
			handOver := func(whileDetached func()) {
				handle, err := lease.Detach(t.Context())
				must(t, errors.Join(err, client.Close()))
				whileDetached()
				client, semaphore = open()
				lease, err = semaphore.Resume(t.Context(), handle)
				must(t, err)
			}

			for range 2 { // the permit of an acquire, and that of a Resume
				handOver(func() {
					if waiter.call("try") != 0 {
						t.Fatal("the release has got a third permit")
					}
				})
			}
			waiter.send("acquire")
			redistest.Eventually(t, "the waiter is queued", func() bool { return t.Failed() || holder.call("waiters") > 0 })
			for range 10 {
				handOver(func() { holder.call("extend") })
			}
			locktest.Release(t, lease)
			if token := waiter.receive(); token <= int64(lease.Token()) {
				t.Errorf("the waiter has token %d, and the last successor had %d", token, lease.Token())
			}
			holder.call("verify")
		})
	}
}

// Two of five masters lose the lock of a release. It must repair only the one without the tombstone of a Resume.
func TestReleases_HonorMarkedTombstone(t *testing.T) {
	for _, dir := range releaseTrees(t) {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			t.Parallel()
			released, servers := buildWorker(t, dir), redistest.Start(t, 5)
			marked, unmarked := openNode(t, servers[0]), openNode(t, servers[1])
			for kind, primitive := range map[string]node.Primitive{"mutex": node.Mutex, "semaphore": node.Semaphore} {
				keys := []node.Keys{locktest.Keys(t, t.Name()).For(primitive)}
				op := node.Op{Kind: node.Inspect, Primitive: primitive, Keys: keys, Permits: 2}
				holdsOn := func(n node.Node) []node.Hold {
					v := nodetest.Ask(n, new(op))
					must(t, v.Err)
					return v.View.Holds
				}
				holder := start(t, released, kind, redistest.URLs(servers))
				holder.call("acquire")
				repair := func(n node.Node) {
					redistest.Eventually(t, "the master has the lock", func() bool {
						holder.call("extend")
						return len(holdsOn(n)) > 0
					})
				}
				repair(marked)
				repair(unmarked)
				release := op
				release.Kind, release.Holder, release.Slot = node.Release, holdsOn(marked)[0].Holder, -1
				marking := release
				marking.TombstoneTTL, marking.Resumed = time.Hour, true
				nodetest.Ask(marked, &marking)
				for range 3 {
					nodetest.Ask(unmarked, &release)
					repair(unmarked)
				}
				if holds := holdsOn(marked); len(holds) > 0 {
					t.Errorf("the %s is restored despite its tombstone: %v", kind, holds)
				}
			}
		})
	}
}

// openNode returns a connection that runs the current scripts.
func openNode(t *testing.T, s *redistest.Server) node.Node {
	t.Helper()
	n := (&redisnode.ServerRegistry{Prefix: "lock"}).Open(s.Addr, &redis.Options{Addr: s.Addr}, time.Minute)
	nodetest.Serve(t, n)
	return n
}
