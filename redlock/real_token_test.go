package redlock_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// tokens checks what is handed out on one name: strictly increasing in the order of the grants, so unique too.
type tokens struct {
	mu   sync.Mutex
	last fencing.Token
	n    int
}

// take is called while the lease is held, so its order is that of the grants.
func (k *tokens) take(t *testing.T, l *redlock.Lease) {
	t.Helper()
	k.mu.Lock()
	defer k.mu.Unlock()
	if l.Token() <= k.last {
		t.Errorf("token %d after %d", l.Token(), k.last)
	}
	k.last = l.Token()
	k.n++
}

// I3, with no counter lost: quorums and clients' clocks may be anything. The simulation plays many more.
func TestTokensIncreaseOverRandomQuorumsWhateverTheClocksSay(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	warmUp(t, openReal(t, servers), servers)
	const turns = 50
	var k tokens
	var wg sync.WaitGroup
	for i := range 8 {
		off := []time.Duration{0, time.Hour, -time.Hour, 900 * time.Millisecond, -900 * time.Millisecond, time.Minute, -time.Minute, 0}[i]
		c := openSkewed(t, servers, off, redlock.WithRetry(redlock.RetryPolicy{Delay: 2 * time.Millisecond}))
		wg.Go(func() {
			for range turns {
				l := mustAcquire(t, c.Mutex("doc"))
				k.take(t, l)
				mustRelease(t, l)
			}
		})
	}
	stop := breakQuorums(servers)
	wg.Wait()
	stop()
	if k.n != 8*turns {
		t.Errorf("%d leases, want %d", k.n, 8*turns)
	}
}

// breakQuorums makes another master refuse every few milliseconds, so that quorums change.
func breakQuorums(servers []*redistest.Server) (stop func()) {
	done, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			s := servers[rand.IntN(len(servers))]
			s.Freeze()
			time.Sleep(rand.N(5 * time.Millisecond))
			s.Thaw()
			select {
			case <-done:
				return
			case <-time.After(rand.N(5 * time.Millisecond)):
			}
		}
	}()
	return func() { close(done); <-ended }
}

// I3, with counters lost: by expiry, and by a minority that was wiped while nothing was held.
func TestTokensIncreaseAfterCountersWereLost(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	c := openReal(t, servers, redlock.WithRestartGuard(false), redlock.WithNodeTimeout(100*time.Millisecond))
	warmUp(t, c, servers)
	var k tokens
	m := c.Mutex("doc", redlock.WithTTL(time.Second), redlock.WithFenceIdleTTL(20*time.Millisecond))
	lease := func() {
		l := mustAcquire(t, m)
		k.take(t, l)
		_ = l.Release(t.Context()) // a machine that is busy may have lost it
	}
	for i := range 12 {
		lease()
		servers[i%3].DB.FlushAll(t.Context())
		lease()
	}
	redistest.Eventually(t, "the counters have expired", func() bool {
		return len(servers[0].Keys("*doc*"))+len(servers[1].Keys("*doc*"))+len(servers[2].Keys("*doc*")) == 0
	})
	lease()
}

// In the healthy case the token costs no round trip of its own.
func TestAnUncontendedLeaseCostsOneScriptForEachNodeAndStep(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	c := openReal(t, servers)
	warmUp(t, c, servers)
	var costs []int
	for i := range 30 {
		name, before := fmt.Sprint("cheap", i), scripts(servers)
		l := mustAcquire(t, c.Mutex(name))
		for _, want := range []int64{1, 0} { // a release would take back an acquire that is still queued here
			for _, s := range servers {
				redistest.Eventually(t, fmt.Sprint(want, " locks are on ", s.Addr), func() bool { return s.DB.Exists(t.Context(), "lock:"+name).Val() == want })
			}
			if want == 1 {
				mustRelease(t, l)
			}
		}
		costs = append(costs, scripts(servers)-before)
	}
	slices.Sort(costs)
	if n := costs[len(costs)/2]; n != 2*3 { // where a machine stops for a second, more is asked
		t.Errorf("%d scripts for a lease on 3 nodes, want one for each acquire and release: %v", n, costs)
	}
}

func scripts(servers []*redistest.Server) (n int) {
	for _, s := range servers {
		n += s.Calls("evalsha") + s.Calls("eval")
	}
	return n
}

// Of callers that race for a free name, somebody wins: they must not split the nodes for ever.
func TestOfThreeClientsRacingSomeoneWins(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	var clients []*redlock.Client
	for range 3 { // whoever tries does so for as long as one node may take
		c := openReal(t, servers, redlock.WithRestartGuard(false), redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(15*time.Second))
		warmUp(t, c, servers)
		clients = append(clients, c)
	}
	for name, attempt := range map[string]func(m *redlock.Mutex) (*redlock.Lease, error){
		"Acquire":    func(m *redlock.Mutex) (*redlock.Lease, error) { return m.Acquire(t.Context()) },
		"TryAcquire": func(m *redlock.Mutex) (*redlock.Lease, error) { return m.TryAcquire(t.Context()) },
	} {
		for round := range 50 {
			var won atomic.Int32
			var wg sync.WaitGroup
			for _, c := range clients {
				wg.Go(func() {
					if l, err := attempt(c.Mutex("race")); err == nil {
						won.Add(1)
						mustRelease(t, l)
					}
				})
			}
			wg.Wait()
			if won.Load() == 0 {
				t.Errorf("%s: nobody won round %d", name, round)
			}
		}
	}
}
