package redlock_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// failoverLag is how long the Sentinel of some client keeps naming the replaced master.
const failoverLag = 3 * time.Second

func sentinelClient(t *testing.T, masters ...*memnode.Node) *locktest.Client {
	t.Helper()
	cl := &locktest.Cluster{T: t, Nodes: masters}
	return cl.Client(redlock.WithRestartGuard(true), redlock.WithFailoverLag(failoverLag))
}

// promote keeps the replica's data, whose record then names another process, and lets c detect that.
func promote(t *testing.T, replica *memnode.Node, c *locktest.Client) {
	t.Helper()
	replica.Stop()
	replica.Start()
	_, _ = c.Health(t.Context())
}

// The holder wins on the replaced master and one other, long after the others have first reported their locks.
func TestFailover_QuarantineCoversLateGrant(t *testing.T) {
	locktest.Run(t, 4, func(t *testing.T, cl *locktest.Cluster) {
		old, replica, b, c := cl.Nodes[0], cl.Nodes[1], cl.Nodes[2], cl.Nodes[3]
		late, rival := sentinelClient(t, old, b, c), sentinelClient(t, replica, b, c)
		promote(t, replica, rival)
		time.Sleep(failoverLag - ms)
		late.Links[2].Inject(locktest.Disconnect)
		l := locktest.Acquire(t, late.Mutex("a"))
		rival.Links[1].Inject(locktest.Only(node.Acquire, locktest.Disconnect))
		locktest.WantExclusive(t, l, rival, 100*ms)
		locktest.Acquire(t, rival.Mutex("a", redlock.WithWait(ttl))) // well before WithMaxTTL, whatever the backoff
	})
}

// The holder follows the failover, so its lock expires on the replaced master, which the rival still uses.
func TestFailover_ExtensionExcludesLateGrant(t *testing.T) {
	for ttl, survives := range map[time.Duration]bool{2 * time.Second: false, ttl: true} {
		locktest.Run(t, 2, func(t *testing.T, cl *locktest.Cluster) {
			old, replica := cl.Nodes[0], cl.Nodes[1]
			holder, late := sentinelClient(t, old), sentinelClient(t, old)
			l := locktest.Acquire(t, holder.Mutex("a", redlock.WithTTL(ttl), redlock.WithAutoExtend(true)))
			replica.Run(&holder.Sent(node.Acquire)[0].Op)
			synctest.Wait()
			holder.Links[0].Node = replica
			promote(t, replica, holder)
			time.Sleep(failoverLag - ms)
			if _, err := late.Mutex("a").TryAcquire(t.Context()); err == nil && l.Validity() > 0 {
				t.Errorf("TTL %v: the rival has the lock, but the first lease is valid for %v", ttl, l.Validity())
			}
			time.Sleep(2 * time.Minute)
			if held := l.Validity() > 0; held != survives {
				t.Errorf("TTL %v: the lease has survived: %t, want %t", ttl, held, survives)
			}
		})
	}
}

// The only master's successor has nobody to ask, and the lock that the replaced one grants last has the longest TTL.
func TestFailover_FallbackCoversLateGrant(t *testing.T) {
	locktest.RunWithDefaultMaxTTL(t, 2, func(t *testing.T, cl *locktest.Cluster) {
		old, replica := cl.Nodes[0], cl.Nodes[1]
		late, rival := sentinelClient(t, old), sentinelClient(t, replica)
		promote(t, replica, rival)
		time.Sleep(failoverLag - ms)
		l := locktest.Acquire(t, late.Mutex("a", redlock.WithTTL(time.Minute)))
		locktest.WantExclusive(t, l, rival, 500*ms)
	})
}
