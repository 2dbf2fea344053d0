package redisnode

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
)

var redirects = map[string]string{"MOVED": replyMoved, "ASK": replyAsk, "TRYAGAIN": replyTryAgain}

// redirectAcquire makes the old shard redirect acquires after one delay, and a shard run them after another. TRYAGAIN
// names no other shard, so it is sent only once.
func (f *fakeCluster) redirectAcquire(redirect string, redirectDelay, runDelay time.Duration, result string) {
	isRepeated := false
	f.setReaction(func(shard string, kind node.Kind) (time.Duration, string) {
		switch {
		case kind != node.Acquire:
			return 0, replyGranted
		case shard == newShard || isRepeated:
			return runDelay, result
		}
		isRepeated = redirect == replyTryAgain
		return redirectDelay, redirect
	})
}

// The slot map stays outdated, as it does if its source has not heard of the move.
func TestRouter_RunsRedirectedAcquireOnce(t *testing.T) {
	for name, redirect := range redirects {
		for result, want := range map[string]node.Delivery{replyGranted: node.Replied, replyLost: node.InDoubt} {
			runFakeCluster(t, name, dedicated, func(t *testing.T, f *fakeCluster) {
				f.redirectAcquire(redirect, 0, 0, result)
				if v := nodetest.Ask(f, op(node.Acquire, "x", "a")); v.Delivery != want {
					t.Errorf("%+v", v)
				}
				f.wantRan(t, node.Acquire)
			})
		}
	}
}

func TestRouter_RepeatsNoAcquireAfterFailover(t *testing.T) {
	for name, open := range transports {
		runFakeCluster(t, name, open, func(t *testing.T, f *fakeCluster) {
			f.setReaction(func(shard string, _ node.Kind) (time.Duration, string) {
				f.owner, f.refusing = newShard, oldShard
				return 0, map[string]string{oldShard: replyLost, newShard: replyGranted}[shard]
			})
			if v := nodetest.Ask(f, op(node.Acquire, "x", "a")); v.Delivery != node.InDoubt {
				t.Errorf("%+v", v)
			}
			f.wantRan(t, node.Acquire)
		})
	}
}

func TestRouter_ReleaseFollowsAcquireDespiteNewMap(t *testing.T) {
	for name, open := range transports {
		runFakeCluster(t, name, open, func(t *testing.T, f *fakeCluster) {
			f.setReaction(func(_ string, kind node.Kind) (time.Duration, string) {
				return map[node.Kind]time.Duration{node.Acquire: 10 * moment}[kind], replyGranted
			})
			f.Put(call(nil, node.Acquire, "x", "a"))
			time.Sleep(moment)
			f.learnOfOwner(newShard)
			f.Put(call(nil, node.Release, "x", "a"))
			f.Put(call(nil, node.Release, "y", "another holder, which need not wait"))
			f.wantRan(t, node.Release, node.Acquire, node.Release)
		})
	}
}

func TestRouter_ReleaseNeverOvertakesRedirectedAcquire(t *testing.T) {
	acquireAndRelease := func(f *fakeCluster) {
		f.Put(call(nil, node.Acquire, "x", "a"))
		time.Sleep(moment)
		f.Put(call(nil, node.Release, "x", "a"))
	}
	for name, redirect := range redirects {
		runFakeCluster(t, "before "+name, dedicated, func(t *testing.T, f *fakeCluster) {
			f.redirectAcquire(redirect, 10*moment, moment, replyGranted)
			acquireAndRelease(f)
			f.wantRan(t, node.Release)
		})
		runFakeCluster(t, "after "+name, dedicated, func(t *testing.T, f *fakeCluster) {
			f.redirectAcquire(redirect, 0, 10*moment, replyGranted)
			acquireAndRelease(f)
			f.wantRan(t, node.Acquire, node.Release)
		})
	}
	runFakeCluster(t, "behind another redirect", dedicated, func(t *testing.T, f *fakeCluster) {
		f.redirectAcquire(replyAsk, 0, 10*moment, replyGranted)
		f.Put(call(nil, node.Acquire, "y", "b"))
		time.Sleep(moment)
		acquireAndRelease(f)
		f.wantRan(t, node.Acquire, node.Release) // the acquire is that of y
	})
}

func TestRouter_DequeueFollowsRedirectedAcquire(t *testing.T) {
	runFakeCluster(t, "dedicated", dedicated, func(t *testing.T, f *fakeCluster) {
		acquire, dequeue := call(nil, node.Acquire, "x", "a"), op(node.Dequeue, "x", "")
		dequeue.Ticket = &node.Ticket{Waiter: "w", Channel: channel}
		acquire.Op.Ticket = dequeue.Ticket
		f.setReaction(func(shard string, _ node.Kind) (time.Duration, string) {
			if shard == oldShard {
				return 0, replyMoved
			}
			return 10 * moment, replyGranted
		})
		f.Put(acquire)
		time.Sleep(5 * moment)
		f.setReaction(func(string, node.Kind) (time.Duration, string) { return 0, replyGranted })
		nodetest.Ask(f, dequeue)
		if acquire.Delivery() != node.Replied {
			t.Error("the dequeue has overtaken the acquire")
		}
	})
}

func TestRouter_UnsentCallsFollowNewMap(t *testing.T) {
	for name, open := range transports {
		for fault, fail := range map[string]func(*fakeCluster){
			"gone": func(f *fakeCluster) { f.refusing, f.hung = oldShard, oldShard },
			"hung": func(f *fakeCluster) { f.hung = oldShard },
		} {
			runFakeCluster(t, name+"/"+fault, open, func(t *testing.T, f *fakeCluster) {
				time.Sleep(time.Minute)
				f.update(func() { f.owner = newShard; fail(f) })
				began := time.Now()
				if v := nodetest.Ask(f, op(node.Acquire, "x", "a")); v.Verdict != node.Granted || time.Since(began) > fakeTimeout/2 {
					t.Errorf("after %v: %+v", time.Since(began), v)
				}
				f.wantRan(t, node.Acquire)
			})
		}
	}
}

// go-redis may ask the dead server for the map first. The map then arrives only after the login has failed.
func TestRouter_FailedLoginWaitsBrieflyForNewMap(t *testing.T) {
	const refusedDials = (defaultDials - 1) * defaultDialPause
	for name, open := range transports {
		for delay, want := range map[time.Duration]node.Verdict{refusedDials: node.Granted, 2 * fakeTimeout: node.Unknown} {
			runFakeCluster(t, name+"/"+delay.String(), open, func(t *testing.T, f *fakeCluster) {
				time.Sleep(defaultIdleTime + time.Minute) // so that no connection is left
				f.update(func() { f.owner, f.refusing, f.loadDelay = newShard, oldShard, delay })
				if v := nodetest.Ask(f, op(node.Acquire, "x", "a")); v.Verdict != want {
					t.Errorf("got %+v, want the verdict %v", v, want)
				}
			})
		}
	}
}

func TestRouter_ClosesConnectionToFormerShard(t *testing.T) {
	runFakeCluster(t, "dedicated", dedicated, func(t *testing.T, f *fakeCluster) {
		f.learnOfOwner(newShard)
		if err := verify(f); err != nil {
			t.Error(err)
		}
		time.Sleep(20 * fakeTimeout)
		f.update(func() {
			if f.conns[oldShard] != 0 || f.conns[newShard] == 0 {
				t.Errorf("open connections: %v", f.conns)
			}
		})
	})
}

func TestRouter_BoundsReloadsDuringMigration(t *testing.T) {
	const seconds, loadsPerSecond = 2, 6
	for name, redirect := range redirects {
		runFakeCluster(t, name, dedicated, func(t *testing.T, f *fakeCluster) {
			f.setReaction(func(string, node.Kind) (time.Duration, string) { return 0, redirect })
			for range seconds * time.Second / moment {
				f.Put(call(nil, node.Verify, "x", "a"))
				time.Sleep(moment)
			}
			f.update(func() {
				if f.loads > seconds*loadsPerSecond {
					t.Errorf("the map was loaded %d times", f.loads)
				}
			})
		})
	}
}

// removeOldShard leaves the old shard running outside the cluster, as redis-cli --cluster del-node does.
func (f *fakeCluster) removeOldShard() {
	f.update(func() { f.owner = newShard })
	f.setReaction(func(shard string, _ node.Kind) (time.Duration, string) {
		return 0, map[string]string{oldShard: replyRemoved, newShard: replyGranted}[shard]
	})
}

// wantRecovery checks that at most one more call fails.
func wantRecovery(t *testing.T, n node.Node) {
	t.Helper()
	_ = verify(n)
	time.Sleep(fakeTimeout)
	wantReply(t, n, moment)
}

func TestRouter_LeavesRemovedShard(t *testing.T) {
	for name, open := range transports {
		runFakeCluster(t, name, open, func(t *testing.T, f *fakeCluster) {
			f.removeOldShard()
			wantRecovery(t, f)
		})
	}
}

// A removed server sends an empty map, which go-redis accepts.
func TestRouter_ReplacesEmptyMap(t *testing.T) {
	for name, open := range transports {
		runFakeCluster(t, name, open, func(t *testing.T, f *fakeCluster) {
			newcomer := serve(t, open(f.options()))
			f.update(func() { f.owner = "" })
			for _, n := range []*Node{f.Node, newcomer.Node} {
				cluster, _ := n.client.(clusterClient)
				_, _ = reloadMasters(t.Context(), cluster)
			}
			f.removeOldShard()
			wantRecovery(t, f)
			wantRecovery(t, newcomer)
		})
	}
}

// Without a reload, every call would take the slow path of a redirect.
func TestRouter_ReloadsMapAfterMoved(t *testing.T) {
	runFakeCluster(t, "dedicated", dedicated, func(t *testing.T, f *fakeCluster) {
		f.update(func() { f.owner = newShard })
		f.redirectAcquire(replyMoved, moment, 0, replyGranted)
		before := f.ShardOf("x")
		f.Put(call(nil, node.Acquire, "x", "a"))
		f.Put(call(nil, node.Release, "x", "a")) // so the acquire is not redirected, and go-redis sees no MOVED
		time.Sleep(fakeTimeout)
		if f.ShardOf("x") == before {
			t.Error("the map still names the old shard")
		}
	})
}

func TestRouter_ForgetsAnsweredHolders(t *testing.T) {
	var r *router
	open := func(opt *redis.ClusterOptions) *Node {
		n := wrapped(opt)
		cluster, _ := n.client.(clusterClient)
		r = newRouter(n, cluster, wrapShard)
		n.run = r.run
		return n
	}
	runFakeCluster(t, "wrapped", open, func(t *testing.T, f *fakeCluster) {
		for _, holder := range []string{"a", "b", "c"} {
			nodetest.Ask(f, op(node.Acquire, "x", holder))
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if len(r.order) > 1 {
			t.Errorf("%d holders are remembered", len(r.order))
		}
	})
}

func TestHolderOrder_ReleaseFollowsRepair(t *testing.T) {
	order, before, after := holderOrder{}, new(sendQueue), new(sendQueue)
	order.queueFor(call(nil, node.Repair, "x", "a"), before)
	if order.queueFor(call(nil, node.Release, "x", "a"), after) != before {
		t.Error("the release can overtake the repair")
	}
}

// go-redis reports MOVED instead of the error that kept it from following the redirect.
func TestRouter_UnfinishedRedirectIsTemporary(t *testing.T) {
	for name, open := range transports {
		runFakeCluster(t, name, withRedirects(open, 3), func(t *testing.T, f *fakeCluster) {
			f.redirectAcquire(replyMoved, 0, 0, replyGranted)
			f.update(func() { f.refusing = newShard })
			if v := nodetest.Ask(f, op(node.Acquire, "x", "a")); v.Permanent || v.Delivery != node.InDoubt {
				t.Errorf("%+v", v)
			}
		})
	}
}

// A call that was queued for the new shard can still go to the old one, whose redirect then names the call's own shard.
// That happens if the new map is out of date, omits the slot, or is empty, as that of a removed server is.
func TestRouter_UnfinishedRedirectIsTemporaryAfterMapChanges(t *testing.T) {
	for name, owner := range map[string]string{"outdated": oldShard, "incomplete": noOwner, "empty": ""} {
		var breaker circuitBreaker
		open := func(opt *redis.ClusterOptions) *Node {
			opt.FailingTimeoutSeconds = -1 // or go-redis would stop picking the new shard once it has failed
			opt.NewClient = func(shard *redis.Options) *redis.Client {
				if shard.Addr == newShard {
					shard.Limiter = &breaker
				}
				return redis.NewClient(shard)
			}
			return wrapped(opt)
		}
		runFakeCluster(t, name, withRedirects(open, 3), func(t *testing.T, f *fakeCluster) {
			f.redirectAcquire(replyMoved, 0, 3*moment, replyGranted)
			for range 200 {
				breaker.isOpen.Store(false)
				f.learnOfOwner(newShard)
				var calls sync.WaitGroup
				for _, holder := range []string{"in flight", "queued"} {
					calls.Go(func() {
						if v := nodetest.Ask(f, op(node.Acquire, "x", holder)); v.Permanent {
							t.Errorf("%s: %v is permanent", holder, v.Err)
						}
					})
					time.Sleep(moment)
				}
				f.learnOfOwner(owner)
				breaker.isOpen.Store(true)
				calls.Wait()
				synctest.Wait() // for the reloads
			}
		})
	}
}

// circuitBreaker is a [redis.Limiter] that keeps go-redis from using a server while it is open.
type circuitBreaker struct{ isOpen atomic.Bool }

func (b *circuitBreaker) Allow() error {
	if b.isOpen.Load() {
		return errors.New("the circuit is open")
	}
	return nil
}

func (*circuitBreaker) ReportResult(error) {}

func TestRouter_EndlessRedirectIsPermanent(t *testing.T) {
	for name, open := range transports {
		for redirects, reply := range map[int]string{-1: replyMoved, 3: "-MOVED 1 " + oldShard, 16: "-MOVED 1 " + oldShard} {
			runFakeCluster(t, name, withRedirects(open, redirects), func(t *testing.T, f *fakeCluster) {
				f.redirectAcquire(reply, 0, 0, replyGranted)
				if v := nodetest.Ask(f, op(node.Acquire, "x", "a")); !v.Permanent {
					t.Errorf("%d redirects: %+v", redirects, v)
				}
			})
		}
	}
}

func TestRouter_RecognizesEndlessRedirectInAnyForm(t *testing.T) {
	wantPermanent := func(shard, target string) func(*testing.T, *fakeCluster) {
		return func(t *testing.T, f *fakeCluster) {
			f.setReaction(func(string, node.Kind) (time.Duration, string) { return 0, "-MOVED 1 " + target })
			f.learnOfOwner(shard)
			if v := nodetest.Ask(f, op(node.Acquire, "x", "a")); !v.Permanent {
				t.Errorf("%+v", v)
			}
		}
	}
	for name, open := range transports {
		runFakeCluster(t, name+" IPv6", withRedirects(open, 3), wantPermanent("[2001:db8::1]:1", "2001:db8::1:1"))
		runFakeCluster(t, name+" without host", withRedirects(open, 3), wantPermanent(oldShard, ":1"))
	}
	rewriting := func(opt *redis.ClusterOptions) *Node {
		opt.NewClient = func(shard *redis.Options) *redis.Client {
			shard.Addr = oldShard
			return redis.NewClient(shard)
		}
		return wrapped(opt)
	}
	runFakeCluster(t, "rewritten", withRedirects(rewriting, 3), wantPermanent(newShard, newShard))
}

func withRedirects(open transport, limit int) transport {
	return func(opt *redis.ClusterOptions) *Node {
		opt.MaxRedirects = limit
		return open(opt)
	}
}
