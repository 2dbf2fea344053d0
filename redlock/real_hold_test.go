package redlock_test

import (
	"context"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// A short extension that follows a longer one, whose answers were lost, must not make the keys end before the lease.
func TestAShortExtensionAfterALongOneWithLostAnswers(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	c := openReal(t, servers, redlock.WithNodeTimeout(50*time.Millisecond))
	warmUp(t, c, servers)
	l := mustAcquire(t, c.Mutex("x", redlock.WithTTL(time.Second)))
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Millisecond)
	defer cancel()
	for _, s := range servers[:2] {
		s.Freeze()
	}
	_ = l.Extend(ctx, 30*time.Second) // may or may not reach the frozen two
	ctx, cancel = context.WithTimeout(context.Background(), 20*time.Millisecond)
	defer cancel()
	_ = l.Extend(ctx, 300*time.Millisecond)
	for _, s := range servers[:2] {
		s.Thaw()
	}
	for l.Validity() > 0 {
		trusted, live := l.Validity(), 0
		for _, s := range servers {
			if left := s.DB.PTTL(context.Background(), "lock:x").Val(); left > 0 {
				live++
			}
		}
		if live < 2 && l.Validity() > 0 {
			t.Fatalf("trusted for %v more, and on %d of 3 nodes", trusted, live)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// EXT: a node that lost its keys gets them back, while a majority still confirms; so a second loss does no harm.
func TestAnExtensionRepairsNodesThatRestartedEmpty(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	c := openReal(t, servers)
	warmUp(t, c, servers)
	l := acquireEverywhere(t, c.Mutex("x", redlock.WithTTL(time.Minute), redlock.WithExtendInterval(100*time.Millisecond), redlock.WithAutoExtend(true)), servers)
	for _, s := range servers {
		s.Kill()
		s.Restart()
		s.WaitUp()
		redistest.Eventually(t, s.Addr+" has the lock again", func() bool { return len(s.Keys("lock:x")) == 1 })
	}
	if err := l.Verify(context.Background()); err != nil {
		t.Errorf("after a rolling restart: %v", err)
	}
	mustRelease(t, l)
	wantNothingLeft(t, servers)
}

func TestNothingIsCreatedAgainAfterAMajorityWasLost(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	c := openReal(t, servers)
	warmUp(t, c, servers)
	l := acquireEverywhere(t, c.Mutex("x", redlock.WithTTL(time.Minute), redlock.WithAutoExtend(false)), servers) // no extension comes between the two
	servers[0].DB.FlushAll(context.Background())
	servers[1].DB.FlushAll(context.Background())
	wantErr(t, l.Extend(context.Background(), time.Minute), redlock.ErrLeaseLost)
	wantErr(t, context.Cause(l.Context()), redlock.ErrLeaseLost)
	wantNothingLeft(t, servers)
	wantErr(t, l.Release(context.Background()), redlock.ErrLeaseLost, redlock.ErrReleased)
}
