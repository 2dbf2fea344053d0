package faults_test

import (
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/integration/internal/masters"
	"github.com/redquorum/locks/internal/node/redisnode"
)

// A Sentinel may name the old master until the next hello, and its clients need FailoverLag more to follow. The holder
// stands for the slowest of them: it uses the old master's address, and extends its lease for that long.
func TestOneMaster_QuarantineOutlastsLeaseOnReplacedMaster(t *testing.T) {
	t.Parallel()
	const helloPeriod = 2 * time.Second // how often a Sentinel tells the others which server is the master
	m, urls := masters.StartReplicated(t, 1)
	old := m.DB
	// min-replicas-to-write stops the old master only once its last replica has left, which can take as long.
	if err := old.ConfigSet(t.Context(), "min-replicas-to-write", "0").Err(); err != nil {
		t.Fatal(err)
	}
	holder := openGuarded(t, "redis://"+old.Options().Addr)
	acquire(t, holder.Mutex("first use"))
	m.Failover()
	switched := time.Now().Add(helloPeriod + redisnode.FailoverLag)
	held, err := holder.Mutex("job").TryAcquire(t.Context())
	if err != nil || time.Now().After(switched) {
		t.Skipf("the machine is too slow to lock the old master in time: %v", err)
	}
	var extending sync.WaitGroup
	defer extending.Wait()
	extending.Go(func() {
		for ; time.Now().Before(switched); time.Sleep(50 * time.Millisecond) {
			_ = held.Extend(t.Context(), guardedTTL)
		}
	})
	acquire(t, openGuarded(t, urls...).Mutex("job"))
	if left := held.Validity(); left > 0 {
		t.Errorf("the rival has the lock, but the first lease is valid for %v", left)
	}
}
