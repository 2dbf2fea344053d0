package waitq_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/quorum"
	"github.com/redquorum/locks/internal/waitq"
)

const (
	nodeTimeout = 500 * time.Millisecond
	ttl         = time.Minute
)

// slowBackoff polls so rarely that only a wake-up or an expiry can explain a prompt retry.
var slowBackoff = waitq.Backoff{Delay: time.Hour, Multiplier: 1, MaxDelay: time.Hour}

// client is a Manager on three in-memory masters, with the request for one mutex.
type client struct {
	*waitq.Manager
	masters []*memnode.Node
	req     quorum.Request
}

// run calls test in a synctest bubble.
func run(t *testing.T, test func(t *testing.T, c *client)) {
	synctest.Test(t, func(t *testing.T) {
		keys, err := node.NewKeys("lock", "x")
		if err != nil {
			t.Fatal(err)
		}
		c := &client{req: quorum.Request{Keys: []node.Keys{keys}, TTL: ttl, Timeout: nodeTimeout}}
		var nodes []node.Node
		for i := range 3 {
			m := memnode.New(fmt.Sprint(i), nodeTimeout)
			c.masters, nodes = append(c.masters, m), append(nodes, m)
		}
		random := func(n int64) int64 { return rand.New(rand.NewPCG(1, uint64(time.Now().UnixNano()))).Int64N(n) }
		engine := quorum.New(nodes, drift.Plain{}, random, 0.01)
		c.Manager = waitq.New(waitq.Config{Engine: engine, Rand: random, OnSubscribeError: func(int, string, error) {}})
		defer engine.Drain(context.Background())
		defer c.Close()
		test(t, c)
	})
}

// occupy gives the lock to holders[i] on master i.
func (c *client) occupy(ttl time.Duration, holders ...string) {
	for i, holder := range holders {
		c.masters[i].Run(&node.Op{Kind: node.Acquire, Keys: c.req.Keys, Holder: holder, TTL: ttl})
	}
}

func (c *client) wait(ctx context.Context, backoff waitq.Backoff) waitq.Outcome {
	return c.Wait(ctx, c.req, backoff, never, func(int) {})
}

func never([]node.Vote) bool { return false }

// want checks how a call ends, and that it takes between least and most.
func want(t *testing.T, call func() waitq.Outcome, d quorum.Decision, stop waitq.Stop, least, most time.Duration) {
	t.Helper()
	began := time.Now()
	out := call()
	took := time.Since(began)
	if out.Decision != d || out.Stop != stop || took < least || took > most || (out.Claim != nil) != (d == quorum.Won) {
		t.Errorf("%v, stop %d, after %v; want %v, stop %d, after %v to %v", out.Decision, out.Stop, took, d, stop, least, most)
	}
}

func TestTry(t *testing.T) {
	for name, tt := range map[string]struct {
		holders     []string
		ttl, limit  time.Duration
		deadlocked  bool
		decision    quorum.Decision
		stop        waitq.Stop
		least, most time.Duration
	}{
		"free":     {limit: ttl, decision: quorum.Won},
		"held":     {holders: []string{"a", "a"}, ttl: ttl, limit: ttl, decision: quorum.Taken},
		"deadlock": {holders: []string{"a", "a"}, ttl: ttl, limit: ttl, deadlocked: true, decision: quorum.Taken, stop: waitq.Deadlock},
		"brief split": {
			holders: []string{"a", "b"}, ttl: nodeTimeout, limit: ttl,
			decision: quorum.Won, least: nodeTimeout, most: 2 * nodeTimeout,
		},
		"lasting split": {
			holders: []string{"a", "b"}, ttl: ttl, limit: ttl,
			decision: quorum.Split, least: 2 * nodeTimeout, most: 3 * nodeTimeout,
		},
		"deadline during a split": {
			holders: []string{"a", "b"}, ttl: ttl, limit: nodeTimeout,
			decision: quorum.Split, stop: waitq.Canceled, least: nodeTimeout, most: nodeTimeout,
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, c *client) {
				c.occupy(tt.ttl, tt.holders...)
				ctx, cancel := context.WithTimeout(t.Context(), tt.limit)
				defer cancel()
				try := func() waitq.Outcome { return c.Try(ctx, c.req, func([]node.Vote) bool { return tt.deadlocked }) }
				want(t, try, tt.decision, tt.stop, tt.least, tt.most)
			})
		})
	}
}

func TestWait_IsWokenByRelease(t *testing.T) {
	run(t, func(t *testing.T, c *client) {
		const hold = 1500 * time.Millisecond // between two heartbeats
		holder := c.Try(t.Context(), c.req, never).Claim
		time.AfterFunc(hold, func() { holder.ReleaseAsync(0) })
		want(t, func() waitq.Outcome { return c.wait(t.Context(), slowBackoff) }, quorum.Won, waitq.Decided, hold, hold)
	})
}

func TestWait_RetriesWhenMajorityExpires(t *testing.T) {
	run(t, func(t *testing.T, c *client) {
		const short = 1500 * time.Millisecond
		c.occupy(short, "a", "a")
		c.occupy(ttl, "b", "b", "a")
		wait := func() waitq.Outcome { return c.wait(t.Context(), slowBackoff) }
		want(t, wait, quorum.Won, waitq.Decided, short, short+10*time.Millisecond)
	})
}

func TestWait_StopsAfterAttempts(t *testing.T) {
	run(t, func(t *testing.T, c *client) {
		c.occupy(ttl, "a", "a", "a")
		backoff := waitq.Backoff{Attempts: 3, Delay: time.Second, Multiplier: 2, MaxDelay: time.Minute}
		wait := func() waitq.Outcome { return c.wait(t.Context(), backoff) }
		want(t, wait, quorum.Taken, waitq.Exhausted, 3*time.Second, 3*time.Second)
	})
}

func TestWait_OutlastsOutage(t *testing.T) {
	run(t, func(t *testing.T, c *client) {
		const outage = 10 * time.Second
		for _, m := range c.masters[:2] {
			m.Freeze()
			time.AfterFunc(outage, m.Thaw)
		}
		backoff := waitq.Backoff{Delay: 100 * time.Millisecond, Multiplier: 1, MaxDelay: time.Second}
		wait := func() waitq.Outcome { return c.wait(t.Context(), backoff) }
		want(t, wait, quorum.Won, waitq.Decided, outage, outage+2*backoff.MaxDelay)
	})
}

// Two callers overlap, so that the client's result for the lock outlives each of them.
func TestWait_ReportsOutageThatNoAttemptOutlasts(t *testing.T) {
	run(t, func(t *testing.T, c *client) {
		const limit = nodeTimeout / 5
		c.occupy(ttl, "a", "a", "a")
		decisions := make([]quorum.Decision, 8)
		var wg sync.WaitGroup
		for i := range decisions {
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				defer cancel()
				decisions[i] = c.wait(ctx, slowBackoff).Decision
			})
			time.Sleep(limit * 2 / 3)
			for _, m := range c.masters {
				m.Freeze()
			}
		}
		wg.Wait()
		if first, last := decisions[0], decisions[len(decisions)-1]; first != quorum.Taken || last != quorum.Interrupted {
			t.Errorf("the callers got %v, want taken at first and interrupted in the end", decisions)
		}
		for _, m := range c.masters {
			m.Thaw()
		}
	})
}

func TestWait_ServesFairLockInOrder(t *testing.T) {
	run(t, func(t *testing.T, c *client) {
		const waiters = 12 // more than poll
		c.req.Fair = true
		holder := c.Try(t.Context(), c.req, never).Claim
		served := make(chan int, waiters)
		for i := range waiters {
			go func() {
				out := c.Wait(t.Context(), c.req, slowBackoff, never, func(position int) {
					if position > i+1 {
						t.Errorf("waiter %d has position %d", i, position)
					}
				})
				served <- i
				out.Claim.ReleaseAsync(0)
			}()
			synctest.Wait()
		}
		time.Sleep(2 * node.TicketTTL) // so that every ticket depends on its heartbeats
		holder.ReleaseAsync(0)
		var order []int
		for range waiters {
			order = append(order, <-served)
		}
		if !slices.IsSorted(order) {
			t.Errorf("served in the order %v", order)
		}
	})
}

// Queues are pooled, and a pool may drop them, so the test makes several tries.
func TestWait_ReportsNoResultOfAnotherLock(t *testing.T) {
	run(t, func(t *testing.T, c *client) {
		c.occupy(ttl, "a", "a", "a")
		keys, err := node.NewKeys("lock", "free")
		if err != nil {
			t.Fatal(err)
		}
		free := c.req
		free.Keys = []node.Keys{keys}
		for range 5 {
			ctx, cancel := context.WithTimeout(t.Context(), nodeTimeout)
			held := func() waitq.Outcome { return c.wait(ctx, slowBackoff) }
			want(t, held, quorum.Taken, waitq.Canceled, nodeTimeout, nodeTimeout)
			cancel()
			other := func() waitq.Outcome { return c.Wait(ctx, free, slowBackoff, never, func(int) {}) }
			want(t, other, quorum.Interrupted, waitq.Canceled, 0, 0)
		}
	})
}
