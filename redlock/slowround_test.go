package redlock_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/redlock"
)

// slowClient returns a client that tolerates round trips of several seconds.
func (w *world) slowClient() *peer {
	return w.client(redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(20*time.Second))
}

func TestSlowRound_Succeeds(t *testing.T) {
	eachKind(t, 3, func(t *testing.T, w *world, of func(*redlock.Client, ...redlock.Option) redlock.Locker) {
		const trip = 1100 * ms
		c := w.slowClient()
		c.meddle(latency(trip))
		start := time.Now()
		l, err := of(c.Client, redlock.WithAutoExtend(true)).TryAcquire(t.Context())
		if d := time.Since(start); err != nil || d > 4*trip {
			t.Fatalf("after %v: %v", d, err)
		}
		wantErr(t, l.Extend(t.Context(), time.Minute), nil)
		time.Sleep(2 * time.Minute)
		wantErr(t, context.Cause(l.Context()), nil)
		c.meddle(nil)
	})
}

// One master grants, restarts and leaves quarantine before the other has received the request.
func TestSlowRound_LostGrantDoesNotCount(t *testing.T) {
	for _, kind := range []node.Kind{node.Acquire, node.Extend} {
		t.Run(kind.String(), func(t *testing.T) {
			forgetting(t, 3, func(t *testing.T, w *world) {
				c, other := w.slowClient(), w.client()
				c.lines[0].meddle(only(kind, latency(5*time.Second)))
				c.lines[2].meddle(cut)
				time.AfterFunc(ms, func() {
					wipeAndRestart(w.nodes[1])
					_, _ = other.Health(t.Context())
				})
				l, err := c.Mutex("a", redlock.WithRetry(redlock.RetryPolicy{Attempts: 1})).Acquire(t.Context())
				if kind == node.Extend {
					wantErr(t, err, nil)
					err = l.Extend(t.Context(), time.Hour)
				}
				if err == nil && !holds(t, w.nodes[1], "a", l.Holder()) {
					t.Error("the round was won with a grant that no longer exists")
				}
			})
		})
	}
}

func TestSlowRound_RepairIsNoSecondGrant(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		const gap = 15 * time.Second
		c, rival := w.slowClient(), w.client()
		l := acquire(t, c.Mutex("a", redlock.WithAutoExtend(false)))
		time.Sleep(time.Second)
		pass, slow := latency(0), latency(gap)
		for i, rounds := range [][]meddler{{pass, pass, slow}, {slow, pass, cut}, {cut, slow, pass}} {
			var n atomic.Int32
			c.lines[i].meddle(func(op *node.Op) fault {
				switch op.Kind {
				case node.Repair:
					return slow(op)
				case node.Extend:
					if r := int(n.Add(1)); r <= len(rounds) {
						return rounds[r-1](op)
					}
				default:
				}
				return fault{}
			})
			time.AfterFunc(time.Duration(i)*gap+100*ms, func() {
				wipeAndRestart(w.nodes[i])
				_, _ = rival.Health(t.Context())
			})
		}
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Second)
		defer cancel()
		_ = l.Extend(ctx, time.Hour) // either result is safe if the lease is exclusive
		wantExclusive(t, l, rival, 10*time.Second)
	})
}

// The first two masters agree on a token, but a rival holds the lock before the third has seen the acquire.
func TestSlowRound_TokenExceedsThatOfOvertakingRival(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		c := w.open(skewed(900*ms), redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(10*time.Second))
		c.lines[1].meddle(latency(1800 * ms))
		c.lines[2].meddle(latency(2500 * ms))
		earlier := make(chan *redlock.Lease, 1)
		go func() {
			rival := w.client()
			time.Sleep(ms)
			wipeAndRestart(w.nodes[0])
			_, _ = rival.Health(t.Context())
			time.Sleep(2200 * ms)
			l, _ := rival.Mutex("a").TryAcquire(t.Context())
			_ = l.Release(t.Context())
			earlier <- l
		}()
		if second, first := acquire(t, c.Mutex("a")).Token(), (<-earlier).Token(); first == 0 || second <= first {
			t.Errorf("token %d after %d", second, first)
		}
	})
}

// The first master has refused the acquire, but then reloads the permit from an outdated file.
func TestSlowRound_ReloadedPermitDoesNotConfirm(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		c := w.slowClient()
		c.lines[0].meddle(only(node.Acquire, func(op *node.Op) fault {
			w.nodes[0].Run(op)
			return fault{vote: &node.Vote{Verdict: node.Refused, Reason: node.Held, Holder: "rival"}}
		}))
		c.lines[2].meddle(only(node.Acquire, latency(5*time.Second)))
		time.AfterFunc(ms, func() { wipeAndRestart(w.nodes[1]) })
		_, err := c.Semaphore("a", 1, redlock.WithRetry(redlock.RetryPolicy{Attempts: 1})).Acquire(t.Context())
		wantErr(t, err, redlock.ErrUndecided)
	})
}

func TestQuarantine_RefusesRaiseOfSharedToken(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		l := acquire(t, c.RWMutex("a").Reader())
		time.Sleep(ms)
		raise := c.sent(node.Acquire)[0].op
		raise.Kind, raise.Token = node.Raise, int64(l.Token())+1
		w.nodes[0].Stop()
		w.nodes[0].Start()
		for i, want := range []node.Verdict{node.Refused, node.Granted} {
			w.nodes[i].Run(&node.Op{Kind: node.Check, Guard: raise.Guard})
			if v := w.nodes[i].Run(&raise); v.Verdict != want {
				t.Errorf("master %d: %v, want %v", i, v.Verdict, want)
			}
		}
	})
}
