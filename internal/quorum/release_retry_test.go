package quorum_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

func TestReleaseRetry_ContinuesUntilAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ps, e := newStubEngine(1)
		var up atomic.Bool
		ps[0].reply = downAfterAcquire(&up)
		acquire(t.Context(), e, request(t, "a"))
		time.Sleep(3 * time.Second)
		if n := len(ps[0].asked()); n < 10 {
			t.Errorf("asked %d times in 3 s", n)
		}
		up.Store(true)
		time.Sleep(200 * time.Millisecond)
		n := len(ps[0].asked())
		time.Sleep(time.Minute)
		if len(ps[0].asked()) != n {
			t.Error("it went on after the answer")
		}
		if op := ps[0].op(n - 1); op.Kind != node.Release || op.TombstoneTTL == 0 || op.ForceTombstone {
			t.Errorf("the last release was %+v", op)
		}
		e.Drain(t.Context())
	})
}

// A call that got a reply cannot arrive late, so nothing is left to release after the TTL.
func TestReleaseRetry_EndsWithTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ps, e := newStubEngine(1)
		ps[0].reply = func(op *node.Op) node.Vote {
			if op.Kind == node.Acquire {
				return node.Failed(errors.New("MISCONF"), false)
			}
			return node.NotSent(errors.New("refused"))
		}
		acquire(t.Context(), e, request(t, "a"))
		time.Sleep(10 * time.Second)
		n := len(ps[0].asked())
		time.Sleep(time.Minute)
		if after := len(ps[0].asked()); n < 90 || after > n+1 {
			t.Errorf("asked %d times within the TTL, and %d times after it", n, after-n)
		}
		e.Drain(t.Context())
	})
}

// A node may freeze before reading an acquire. When it resumes long after the TTL, it grants the lock for another TTL
// unless the client rolls it back.
func TestReleaseRetry_InDoubtOutlivesTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ps, e := newStubEngine(1)
		ps[0].reply = func(*node.Op) node.Vote { return node.Unanswered(errors.New("reset")) }
		acquire(t.Context(), e, request(t, "a"))
		time.Sleep(time.Minute)
		ps[0].mu.Lock()
		ps[0].reply = func(*node.Op) node.Vote { return missing() }
		ps[0].mu.Unlock()
		time.Sleep(time.Second)
		n := len(ps[0].asked())
		time.Sleep(time.Minute)
		if after := len(ps[0].asked()); n < 600 || after != n {
			t.Errorf("asked %d times before it answered, and %d times after that", n, after-n)
		}
		e.Drain(t.Context())
	})
}

// A node that replies only with errors, such as denied permissions, may have any of the locks, but only for the TTL.
func TestReleaseRetry_DropsExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ps, e := newStubEngine(1)
		ps[0].reply = func(*node.Op) node.Vote { return node.Failed(errors.New("NOPERM"), true) }
		if n := countPendingReleases(t, ps[0], e, 1000, time.Second); n < 990 {
			t.Errorf("%d of 1000 releases pending before expiry", n)
		}
		ps, e = newStubEngine(1)
		ps[0].reply = func(*node.Op) node.Vote { return node.Failed(errors.New("NOPERM"), true) }
		if n := countPendingReleases(t, ps[0], e, 1000, 11*time.Second); n > 0 {
			t.Errorf("%d expired releases pending", n)
		}
	})
}

// Calls in doubt never expire, so the queue of a node that never replies needs a bound.
func TestReleaseRetry_QueueIsBounded(t *testing.T) {
	if testing.Short() {
		t.Skip("needs 51,000 acquires")
	}
	synctest.Test(t, func(t *testing.T) {
		ps, e := newStubEngine(1)
		ps[0].reply = func(*node.Op) node.Vote { return node.Unanswered(errors.New("reset")) }
		if n := countPendingReleases(t, ps[0], e, 51_000, time.Second); n != 50_000 {
			t.Errorf("%d releases pending, want 50000", n)
		}
	})
}

// A node gets one release at a time until it replies, and then all the others.
func TestReleaseRetry_ProbesUnresponsiveNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ps, e := newStubEngine(1)
		var up atomic.Bool
		ps[0].reply = downAfterAcquire(&up)
		const pending = 3000
		for i := range pending {
			acquire(t.Context(), e, request(t, fmt.Sprint(i)))
		}
		before := len(ps[0].asked())
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if n := len(ps[0].asked()) - before; n > 51 {
			t.Errorf("%d times within 5 s", n)
		}
		before = len(ps[0].asked())
		up.Store(true)
		time.Sleep(time.Second)
		synctest.Wait()
		if n := len(ps[0].asked()) - before; n != pending {
			t.Errorf("once it answered, %d of %d were released", n, pending)
		}
		e.Drain(t.Context())
	})
}

// countPendingReleases returns the length of the node's retry queue some time after the given number of acquires. Drain
// sends each failing release twice.
func countPendingReleases(t *testing.T, p *stubNode, e *quorum.Engine, acquires int, after time.Duration) int {
	t.Helper()
	req := request(t, "a")
	for range acquires {
		e.Acquire(t.Context(), req)
	}
	time.Sleep(after)
	synctest.Wait()
	before := len(p.asked())
	e.Drain(t.Context())
	return (len(p.asked()) - before) / 2
}

// A holder ID is never reused, so only a refusal that names it can show whether it is still remembered.
func TestReleaseRetry_ForgetsFailedRelease(t *testing.T) {
	for name, acknowledges := range map[string]bool{"acknowledged": true, "expired": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ps, e := newStubEngine(1)
				var up atomic.Bool
				ps[0].reply = func(op *node.Op) node.Vote {
					switch {
					case op.Kind == node.Acquire && op.Holder == "a":
						return granted(1)
					case op.Kind == node.Acquire:
						return held("a")
					case up.Load():
						return missing()
					default:
						return node.NotSent(errors.New("refused"))
					}
				}
				acquire(t.Context(), e, request(t, "a")).claim.ReleaseAsync(0)
				if got := acquire(t.Context(), e, request(t, "b")).res.Decision; got != quorum.Split {
					t.Errorf("while the release fails: %v", got)
				}
				up.Store(acknowledges)
				time.Sleep(time.Minute)
				if got := acquire(t.Context(), e, request(t, "c")).res.Decision; got != quorum.Taken {
					t.Errorf("a minute later: %v", got)
				}
				e.Drain(t.Context())
			})
		})
	}
}
