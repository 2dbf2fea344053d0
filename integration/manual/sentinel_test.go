package manual_test

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// downAfter is Sentinel's default down-after-milliseconds.
const downAfter = 30 * time.Second

// failoverTTL is the shortest TTL with which the manual promises that leases survive a planned failover.
const failoverTTL = 20 * time.Second

// replicated is a master with two replicas and a Sentinel, set up as the manual says.
type replicated struct {
	deployment

	master   *redistest.Server
	replicas []*redistest.Server
	sentinel *redis.SentinelClient
}

func startReplicated(t *testing.T) replicated {
	t.Helper()
	advice := section(t, "Sentinel")
	settings := append(section(t, "Provisioning").settings(t), advice.settings(t)...)
	r := replicated{master: redistest.Start(t, 1, settings...)[0]}
	host, port, _ := net.SplitHostPort(r.master.Addr)
	r.replicas = redistest.Start(t, 2, append(settings, "--replicaof", host, port)...)
	redistest.Eventually(t, "the replicas are online", func() bool {
		return strings.Count(r.master.DB.Info(t.Context(), "replication").Val(), "state=online") == 2
	})
	addr, sentinel := redistest.StartSentinel(t, r.master)
	r.urls, r.sentinel = []string{"redis+sentinel://" + addr + "?master_name=m0"}, sentinel
	return r
}

// open returns a client with the default node timeout, on which the manual's figures depend.
func (r replicated) open(t *testing.T) *redlock.Client {
	t.Helper()
	return r.deployment.open(t,
		redlock.WithTTL(failoverTTL), redlock.WithMaxTTL(failoverTTL), redlock.WithNodeTimeout(0), redlock.WithAutoExtend(true))
}

func TestSentinel_DoctorAcceptsSettings(t *testing.T) {
	t.Parallel()
	r := startReplicated(t)
	r.env = []string{"REDLOCK_RESTART_GUARD=on"}
	r.run(t, "redlock doctor")
}

// A master that is cut off from its replicas stops granting locks before Sentinel would replace it.
func TestSentinel_IsolatedMasterStopsGranting(t *testing.T) {
	requireLong(t)
	t.Parallel()
	r := startReplicated(t)
	if strings.Contains(r.master.DB.Info(t.Context(), "server").Val(), "redis_version:6.") {
		t.Skip("Redis 6 does not apply min-replicas-to-write to scripts")
	}
	client := r.open(t)
	acquire(t, client.Mutex("first use"))
	for _, replica := range r.replicas {
		replica.Freeze()
	}
	time.Sleep(downAfter)
	if _, err := client.Mutex("job").TryAcquire(t.Context()); !errors.Is(err, redlock.ErrNoQuorum) {
		t.Errorf("TryAcquire on the isolated master: %v", err)
	}
}

func TestSentinel_PlannedFailoverKeepsLeases(t *testing.T) {
	requireLong(t)
	t.Parallel()
	r := startReplicated(t)
	go func() { // With writes in flight, the old master diverges, and the replicas need a full resynchronization.
		for ; t.Context().Err() == nil; time.Sleep(20 * time.Millisecond) {
			r.master.DB.Incr(t.Context(), "visits")
		}
	}()
	client, leases := r.open(t), make([]*redlock.Lease, 12)
	for i := range leases {
		leases[i] = acquire(t, client.Mutex(fmt.Sprint(i)))
		time.Sleep(failoverTTL / 3 / time.Duration(len(leases))) // spreads the extensions over their period
	}
	must(t, r.sentinel.Failover(t.Context(), "m0").Err())
	margin := failoverTTL
	for end := time.Now().Add(2 * failoverTTL); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		for _, lease := range leases {
			margin = min(margin, lease.Validity())
		}
	}
	if margin < failoverTTL/3 {
		t.Errorf("a lease had only %v left, which is too little to survive a slower failover", margin)
	}
	if now := r.sentinel.GetMasterAddrByName(t.Context(), "m0").Val(); strings.Join(now, ":") == r.master.Addr {
		t.Fatal("the master was not replaced")
	}
	for i, lease := range leases {
		if err := lease.Verify(t.Context()); err != nil {
			t.Errorf("lease %d: %v", i, err)
		}
	}
}

// A crash ends the leases that a planned failover would keep, and locking resumes after the quarantine.
func TestSentinel_CrashEndsLeases(t *testing.T) {
	requireLong(t)
	t.Parallel()
	r := startReplicated(t)
	client := r.open(t)
	lease := acquire(t, client.Mutex("job"))
	r.master.Kill()
	crashed := time.Now()
	acquire(t, client.Mutex("other"))
	pause := time.Since(crashed)
	t.Logf("locking paused for %v", pause)
	if lease.Validity() > 0 || pause < downAfter+failoverTTL-time.Second {
		t.Errorf("after a pause of %v, the lease is valid for %v", pause, lease.Validity())
	}
}
