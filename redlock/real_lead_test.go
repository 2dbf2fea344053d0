package redlock_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// A leader that is cut off from most masters has stopped before the next one begins, and leads again when that one goes.
func TestTheNextLeadsWhenTheLeaderIsCutOff(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	urls := redistest.URLs(servers)
	var ways []*redistest.SlowProxy
	for i, s := range servers[:2] {
		ways = append(ways, redistest.NewSlowProxy(t, s.Addr))
		urls[i] = "redis://" + ways[i].Addr
	}
	soon := []redlock.ClientOption{redlock.WithTTL(time.Second), redlock.WithNodeTimeout(300 * time.Millisecond)}
	first, second := openURLs(t, urls, soon...), openReal(t, servers, soon...)

	var last atomic.Pointer[redlock.Lease]
	stand := func(c *redlock.Client) (leads func() bool, stop func()) {
		ctx, cancel := context.WithCancel(t.Context())
		var leading atomic.Bool
		ended := make(chan error, 1)
		go func() {
			ended <- redlock.Lead(ctx, c.Mutex("x"), func(ctx context.Context) error {
				lease, _ := redlock.FromContext(ctx)
				if before := last.Swap(lease); before != nil && before.Validity() > 0 && lease.Validity() > 0 {
					t.Error("two lead")
				}
				leading.Store(true)
				defer leading.Store(false)
				<-ctx.Done()
				return ctx.Err()
			})
		}()
		return leading.Load, func() {
			cancel()
			wantErr(t, <-ended, context.Canceled)
		}
	}
	firstLeads, stopFirst := stand(first)
	redistest.Eventually(t, "the first leads", firstLeads)
	secondLeads, stopSecond := stand(second)
	for _, way := range ways {
		way.Set(2 * time.Second)
	}
	redistest.Eventually(t, "the second leads", secondLeads)
	for _, way := range ways {
		way.Set(0)
	}
	stopSecond()
	redistest.Eventually(t, "the first leads again", firstLeads)
	stopFirst()
	wantNoLocks(t, servers)
}

// Each caller gets the number that it has counted up to, and nobody else the same.
func TestDoValueReturnsWhatWasDoneUnderTheLock(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	const callers = 20
	counter, counted := 0, make(chan int, callers)
	for range callers {
		c := openReal(t, servers)
		go func() {
			n, err := redlock.DoValue(t.Context(), c.Mutex("x"), func(context.Context) (int, error) {
				counter++
				return counter, nil
			})
			if err != nil {
				t.Error(err)
			}
			counted <- n
		}()
	}
	seen := map[int]bool{}
	for range callers {
		seen[<-counted] = true
	}
	if len(seen) != callers || !seen[callers] {
		t.Errorf("%d callers counted %v", callers, seen)
	}
	wantNoLocks(t, servers)
}
