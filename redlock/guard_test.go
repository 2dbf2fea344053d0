package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// forgetting bubbles have masters that forget, and clients whose leases last a minute at most.
func forgetting(t *testing.T, n int, f func(t *testing.T, w *world)) {
	t.Helper()
	bubble(t, n, func(t *testing.T, w *world) {
		w.guard = nil
		f(t, w)
	})
}

// bare returns a lease that only the first two of three nodes know of.
func (w *world) bare(of func(c *redlock.Client, o ...redlock.Option) redlock.Locker, opts ...redlock.Option) *redlock.Lease {
	w.t.Helper()
	c := w.client()
	c.lines[2].meddle(cut)
	return acquire(w.t, of(c.Client, opts...))
}

// telling applies f only to what tells a master how long it must be silent.
func telling(f meddler) meddler {
	return func(op *node.Op) fault {
		if op.Expected != "" {
			return f(op)
		}
		return fault{}
	}
}

// losses are the ways in which a master forgets a lock.
var losses = map[string]func(n *memnode.Node){
	"flushed":         (*memnode.Node).Wipe,
	"restarted empty": func(n *memnode.Node) { n.Stop(); n.Wipe(); n.Start() },
	"restarted with what it had before": func(n *memnode.Node) {
		n.Stop()
		for _, key := range n.Keys() {
			if !isRecord(key) {
				n.Evict(key)
			}
		}
		n.Start()
	},
}

// rivals are pairs of locks that exclude each other.
func rivals() map[string][2]func(c *redlock.Client, o ...redlock.Option) redlock.Locker {
	pairs := map[string][2]func(c *redlock.Client, o ...redlock.Option) redlock.Locker{}
	for kind, of := range kinds {
		pairs[kind] = [2]func(c *redlock.Client, o ...redlock.Option) redlock.Locker{of, of}
	}
	reader := func(c *redlock.Client, o ...redlock.Option) redlock.Locker { return c.RWMutex("a", o...).Reader() }
	pairs["reader before a writer"] = [2]func(c *redlock.Client, o ...redlock.Option) redlock.Locker{reader, kinds["writer"]}
	pairs["writer before a reader"] = [2]func(c *redlock.Client, o ...redlock.Option) redlock.Locker{kinds["writer"], reader}
	return pairs
}

// Two of three nodes have granted, and one of these forgets. Without the guard it lets somebody else in.
func TestANodeThatForgotALeaseDoesNotGrantItTwice(t *testing.T) {
	for how, lose := range losses {
		for kind, of := range rivals() {
			t.Run(how+", "+kind, func(t *testing.T) {
				forgetting(t, 3, func(t *testing.T, w *world) {
					l := w.bare(of[0])
					lose(w.nodes[1])
					c := w.client()
					_, err := of[1](c.Client, redlock.WithWait(l.Validity())).Acquire(t.Context())
					wantErr(t, err, redlock.ErrWaitExpired)
					if d := took(func() { release(t, acquire(t, of[1](c.Client))) }); d > time.Minute {
						t.Errorf("no lease that it forgot can last any more, but it took %v", d)
					}
				})
				forgetting(t, 3, func(t *testing.T, w *world) { // this test can fail
					l := w.bare(of[0])
					lose(w.nodes[1])
					wantTook(t, 0, func() { acquire(t, of[1](w.client(redlock.WithRestartGuard(false)).Client)) })
					wantHeld(t, l, valid(ttl))
				})
			})
		}
	}
}

// The masters restart seconds apart. Two of three know of the lease, and the one that forgets hears from the other how long it lasts.
func TestAMasterIsSilentForAsLongAsWhatItForgot(t *testing.T) {
	const long = 5 * time.Minute
	for how, lock := range map[string]func(t *testing.T, w *world, of func(c *redlock.Client, o ...redlock.Option) redlock.Locker){
		"a TTL": func(_ *testing.T, w *world, of func(c *redlock.Client, o ...redlock.Option) redlock.Locker) {
			w.bare(of, redlock.WithTTL(long), redlock.WithAutoExtend(false))
		},
		"an extension": func(t *testing.T, w *world, of func(c *redlock.Client, o ...redlock.Option) redlock.Locker) {
			wantErr(t, w.bare(of, redlock.WithAutoExtend(false)).Extend(t.Context(), long), nil)
		},
		"an extension by another majority": func(t *testing.T, w *world, of func(c *redlock.Client, o ...redlock.Option) redlock.Locker) {
			c := w.client()
			c.lines[0].meddle(cut)
			l := acquire(t, of(c.Client, redlock.WithAutoExtend(false)))
			c.lines[0].meddle(nil)
			wantErr(t, l.Extend(t.Context(), ttl), nil) // and this one repairs it
			synctest.Wait()
			c.lines[2].meddle(cut)
			wantErr(t, l.Extend(t.Context(), long), nil)
		},
		"a minimum hold": func(t *testing.T, w *world, of func(c *redlock.Client, o ...redlock.Option) redlock.Locker) {
			release(t, w.bare(of, redlock.WithMinHold(long)))
		},
	} {
		for kind, of := range kinds {
			if how == "a minimum hold" && (kind == "one permit" || kind == "writer") {
				continue // they have none
			}
			t.Run(how+", "+kind, func(t *testing.T) {
				forgetting(t, 3, func(t *testing.T, w *world) {
					lock(t, w, of)
					time.Sleep(5 * time.Second)
					losses["restarted empty"](w.nodes[1])
					other := of(w.client().Client)
					for range 2 { // the second time just before it ends
						_, err := other.TryAcquire(t.Context())
						wantErr(t, err, redlock.ErrNotAcquired)
						time.Sleep(long - 10*time.Second)
					}
					l, err := other.TryAcquire(t.Context())
					wantErr(t, err, nil)
					release(t, l)
				})
			})
		}
	}
}

// The other master that knows of the lease is down.
func TestAMasterThatForgotAsksAsManyAsItNeeds(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		time.Sleep(time.Hour) // whoever takes a flush for a restart counts the silence from an hour ago
		w.bare(kinds["mutex"])
		w.nodes[1].Wipe()
		w.nodes[0].Stop()
		c := w.client()
		if d := took(func() { acquire(t, c.Mutex("a")) }); d < time.Minute {
			t.Errorf("granted twice, after %v", d)
		}
	})
}

// One vote is given and forgotten while the other is still on its way.
func TestALeaseThatIsJustBeingGrantedIsNotForgotten(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		a, b := w.client(), w.client()
		for _, c := range []*peer{a, b} {
			release(t, acquire(t, c.Mutex("a")))
		}
		a.lines[0].meddle(only(node.Acquire, func(*node.Op) fault { return fault{delay: limit * 9 / 10} }))
		a.lines[2].meddle(cut)
		b.lines[0].meddle(only(node.Acquire, cut)) // it needs the vote of the one that forgets
		time.AfterFunc(time.Millisecond, w.nodes[1].Wipe)
		var first *redlock.Lease
		var wg sync.WaitGroup
		wg.Go(func() { first = acquire(t, a.Mutex("a", redlock.WithTTL(time.Minute))) })
		time.Sleep(2 * time.Millisecond)
		second := acquire(t, b.Mutex("a", redlock.WithTTL(time.Second)))
		wg.Wait()
		if first.Validity() > 0 && second.Validity() > 0 {
			t.Errorf("granted twice, for %v and %v", first.Validity(), second.Validity())
		}
		wantErr(t, context.Cause(first.Context()), redlock.ErrLeaseLost)
	})
}

func TestWhoIsRefusedReadsWhyANodeIsSilent(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		w.bare(kinds["mutex"])
		var log lines
		c := w.client(log.logger())
		acquire(t, c.Mutex("long", redlock.WithTTL(time.Minute)))
		losses["restarted with what it had before"](w.nodes[1])
		_, _ = c.Mutex("b").TryAcquire(t.Context()) // it is found out
		time.Sleep(12 * time.Second)
		w.nodes[2].Stop()
		_, err := c.Mutex("b").TryAcquire(t.Context())
		wantErr(t, err, redlock.ErrNoQuorum)
		if !strings.Contains(err.Error(), "n2: unknown, does not vote for another 49s: it restarted or lost its data") {
			t.Errorf("the error does not say why a node did not vote: %v", err)
		}
		silent := slices.DeleteFunc(log.since(0), func(line string) bool { return !strings.Contains(line, "vote for a while") })
		wantLines(t, silent, `level=WARN msg="redlock: a master does not vote for a while" node=n2 reason="does not vote for another 49s: it restarted or lost its data, and may have forgotten who holds a lock (silent for 12s so far)"`)
		time.Sleep(49 * time.Second)
		release(t, acquire(t, c.Mutex("b"))) // it votes
	})
}

func TestManyClientsDeployAtOnce(t *testing.T) {
	for _, n := range []int{3, 5} {
		for name, far := range map[string]time.Duration{"near": 0, "each at another distance": limit / 10} {
			t.Run(fmt.Sprint(n, " nodes, ", name), func(t *testing.T) {
				forgetting(t, n, func(t *testing.T, w *world) {
					for _, m := range w.nodes {
						m.Wipe()
					}
					var wg sync.WaitGroup
					for i := range 40 {
						c := w.client()
						for _, line := range c.lines {
							d := rand.N(far + 1)
							line.meddle(func(*node.Op) fault { return fault{delay: d} })
						}
						wg.Go(func() {
							time.Sleep(time.Duration(i) * time.Millisecond)
							l, err := c.Mutex(fmt.Sprint(i)).TryAcquire(t.Context())
							if err != nil {
								t.Errorf("client %d: %v", i, err)
								return
							}
							release(t, l)
						})
					}
					wg.Wait()
				})
			})
		}
	}
}

// Of the three masters only the first is told to vote. Then it is no new one, and could end the others' chance to be found new.
func TestWhatNewMastersAreToldIsRepeated(t *testing.T) {
	for how, lose := range map[string]func(*node.Op) fault{"it is lost": cut, "the answer is lost": deafen} {
		t.Run(how, func(t *testing.T) {
			forgetting(t, 3, func(t *testing.T, w *world) {
				c := w.client()
				for i, n := range w.nodes {
					n.Wipe()
					left := i
					c.lines[i].meddle(telling(func(op *node.Op) fault {
						if left == 0 {
							return fault{}
						}
						left--
						return lose(op)
					}))
				}
				if d := took(func() { release(t, acquire(t, c.Mutex("a"))) }); d > time.Second {
					t.Errorf("it took %v", d)
				}
			})
		})
	}
}

// A client finds that the masters are new. Before it has told all of them, a client meets them whose clock is behind.
func TestClientsWhoseClocksAreFarApartDeployTogether(t *testing.T) {
	for _, age := range []time.Duration{0, time.Minute} {
		t.Run(fmt.Sprint("the masters have run for ", age), func(t *testing.T) {
			forgetting(t, 3, func(t *testing.T, w *world) {
				for _, n := range w.nodes {
					losses["restarted empty"](n)
				}
				time.Sleep(age)
				ahead, behind := w.clientWith(skewed(time.Hour)), w.client()
				for _, l := range ahead.lines[1:] {
					l.meddle(telling(func(*node.Op) fault { return fault{delay: 20 * ms} }))
				}
				d := took(func() {
					var wg sync.WaitGroup
					wg.Go(func() { release(t, acquire(t, ahead.Mutex("a"))) })
					time.Sleep(10 * ms)
					release(t, acquire(t, behind.Mutex("b")))
					wg.Wait()
				})
				if d > time.Second {
					t.Errorf("it took %v", d)
				}
			})
		})
	}
}

// The first client of new masters dies at once. Its clock was ahead, and the next one's must not have to catch up.
func TestAClientWhoseClockIsBehindEndsTheSilenceToo(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		for _, n := range w.nodes {
			n.Wipe()
		}
		ahead := w.clientWith(skewed(time.Hour))
		for _, l := range ahead.lines {
			l.meddle(telling(cut))
		}
		_, err := ahead.Mutex("a").TryAcquire(t.Context())
		wantErr(t, err, redlock.ErrNoQuorum)
		_ = ahead.Close()
		next := w.client()
		for _, l := range next.lines {
			l.meddle(func(*node.Op) fault { return fault{delay: ms} })
		}
		if d := took(func() { release(t, acquire(t, next.Mutex("a"))) }); d > 5*time.Second {
			t.Errorf("it took %v", d)
		}
	})
}

// A node that is not there may be one that knows of leases.
func TestAFirstDeploymentWaitsUntilAllNodesAreThere(t *testing.T) {
	for name, comes := range map[string]bool{"the last one comes": true, "it does not": false} {
		t.Run(name, func(t *testing.T) {
			forgetting(t, 3, func(t *testing.T, w *world) {
				for _, n := range w.nodes {
					n.Wipe()
				}
				w.nodes[2].Stop()
				c := w.client()
				_, err := c.Mutex("a").TryAcquire(t.Context())
				wantErr(t, err, redlock.ErrNoQuorum)
				if !strings.Contains(err.Error(), "it is new or lost its data") {
					t.Errorf("%v does not say why", err)
				}
				if comes {
					w.nodes[2].Start()
					if d := took(func() { release(t, acquire(t, c.Mutex("a"))) }); d > time.Second {
						t.Errorf("it took %v", d)
					}
					return
				}
				if d := took(func() { release(t, acquire(t, c.Mutex("a"))) }); d < time.Minute || d > time.Minute+10*time.Second {
					t.Errorf("it took %v", d)
				}
			})
		})
	}
}

// A client looks at new nodes. Before it hears of the last one, another client lets them in and takes a lease, and the last one
// forgets that. Together that looks like three new nodes.
func TestNodesAreNewOnlyIfTwoLooksSaySo(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		for _, n := range w.nodes {
			n.Wipe()
		}
		slow, quick := w.client(), w.client()
		slow.lines[2].meddle(only(node.Check, func(*node.Op) fault { return fault{delay: limit / 2} }))
		time.AfterFunc(limit/4, func() {
			release(t, acquire(t, quick.Mutex("b")))
			quick.lines[1].meddle(cut)
			acquire(t, quick.Mutex("a"))
			w.nodes[2].Wipe()
		})
		_, err := slow.Mutex("a").TryAcquire(t.Context())
		wantErr(t, err, redlock.ErrNotAcquired)
	})
}

// A node was replaced by a new one, and the others remember but can't lock: to meet them again would help nobody.
func TestANewNodeAmongFailingOnesIsMetOnce(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		w.nodes[2].Wipe()
		c := w.client()
		for _, l := range c.lines[:2] {
			l.meddle(only(node.Acquire, answer(node.Failed(errLost, false))))
		}
		_, err := c.Mutex("a").TryAcquire(t.Context())
		wantErr(t, err, redlock.ErrNoQuorum)
		if n := len(c.sent(node.Acquire)); n != 2 {
			t.Errorf("%d attempts", n)
		}
	})
}

// Somebody who has a lease has met the nodes, and they are not new.
func TestNodesThatAllForgetAreNotNewToWhoHasMetThem(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		l := acquire(t, c.Mutex("a", redlock.WithTTL(time.Minute)))
		for _, n := range w.nodes {
			n.Wipe()
		}
		_, err := c.Mutex("b").TryAcquire(t.Context())
		wantErr(t, err, redlock.ErrNoQuorum)
		acquire(t, w.client().Mutex("a"))
		if l.Validity() > 0 {
			t.Error("granted twice")
		}
	})
}

// All but new votes goes on: leases are extended, mended and released, and whoever waits is called.
func TestASilentNodeDoesAllButVote(t *testing.T) {
	t.Parallel()
	eachKind(t, 3, func(t *testing.T, w *world, of func(c *redlock.Client, o ...redlock.Option) redlock.Locker) {
		w.guard = nil
		a, b := w.client(), w.client()
		l := acquire(t, of(a.Client))
		w.nodes[1].Wipe()
		_, err := of(b.Client).TryAcquire(t.Context())
		wantErr(t, err, redlock.ErrNotAcquired)
		wantErr(t, l.Extend(t.Context(), ttl), nil)
		synctest.Wait()
		w.nodes[2].Stop() // now the lease depends on the silent one
		wantErr(t, l.Verify(t.Context()), nil)
		wantErr(t, l.Extend(t.Context(), ttl), nil)
		release(t, l)
	})
}

func TestTheGuardIsOnWhereItCanProtect(t *testing.T) {
	for _, test := range []struct {
		nodes int
		opts  []redlock.ClientOption
		on    bool
	}{
		{1, nil, false},
		{2, nil, false},
		{3, nil, true},
		{5, nil, true},
		{2, []redlock.ClientOption{redlock.WithRestartGuard(true)}, true},
		{3, []redlock.ClientOption{redlock.WithRestartGuard(false)}, false},
	} {
		forgetting(t, test.nodes, func(t *testing.T, w *world) {
			c := w.client(test.opts...)
			release(t, acquire(t, c.Mutex("a")))
			if on := c.sent(node.Acquire)[0].op.Guard.Enabled(); on != test.on {
				t.Errorf("%d nodes, %d options: on is %v", test.nodes, len(test.opts), on)
			}
		})
	}
}

func TestOptionsOfTheGuardThatAreNotAcceptable(t *testing.T) {
	one, three := []node.Node{memnode.New("n", limit)}, []node.Node{memnode.New("a", limit), memnode.New("b", limit), memnode.New("c", limit)}
	for _, test := range []struct {
		nodes []node.Node
		opt   redlock.ClientOption
		says  string
	}{
		{one, redlock.WithRestartGuard(true), "needs more than one master"},
		{three, redlock.WithMaxTTL(5), "WithMaxTTL(5ns)"},
	} {
		if _, err := bridge.Redlock.New(test.nodes, drift.Plain{}, test.opt); !errors.Is(err, redlock.ErrInvalid) || !strings.Contains(err.Error(), test.says) {
			t.Errorf("%v, want %q", err, test.says)
		}
	}
}

// A lock may last longer than a majority of masters that forgot is silent. The log says that, once.
func TestLocksThatLastLongerThanMaxTTL(t *testing.T) {
	for how, lock := range map[string]func(t *testing.T, c *redlock.Client) error{
		"a TTL": func(t *testing.T, c *redlock.Client) error {
			_, err := c.Mutex("a", redlock.WithTTL(5*time.Minute)).Acquire(t.Context())
			return err
		},
		"a minimum hold": func(t *testing.T, c *redlock.Client) error {
			_, err := c.Mutex("a", redlock.WithMinHold(5*time.Minute)).Acquire(t.Context())
			return err
		},
		"an extension": func(t *testing.T, c *redlock.Client) error {
			return acquire(t, c.Mutex("a", redlock.WithAutoExtend(false))).Extend(t.Context(), 5*time.Minute)
		},
	} {
		forgetting(t, 3, func(t *testing.T, w *world) {
			var log lines
			c := w.client(log.logger())
			wantErr(t, lock(t, c.Client), nil)
			_ = c.Mutex("b", redlock.WithTTL(time.Hour))
			synctest.Wait()
			wantLines(t, log.since(0), `level=WARN msg="redlock: a lock lasts longer than WithMaxTTL; if a majority of the masters restarts at once, it may be granted twice" lasts=5m0s maxTTL=1m0s`)

			w.nodes[0].Wipe()
			w.nodes[1].Stop()
			for range 4 { // of the three masters, one forgot, and one cannot tell
				_, err := w.client().Mutex("a").TryAcquire(t.Context())
				if err == nil {
					t.Fatalf("%s: a second holder", how)
				}
				time.Sleep(10 * time.Second)
			}
			w.nodes[1].Start()
			time.Sleep(2 * time.Minute)
			if _, err := w.client().Mutex("a").TryAcquire(t.Context()); err == nil {
				t.Errorf("%s: a second holder once all can tell", how)
			}
		})
	}
}

// lines is what a client logs.
type lines struct{ redistest.Log }

// A host that boots has its clock set a little later. The silence must not end by that, nor last for as long as the clock was off. The
// other master that knows of the lease is down, so nobody can tell the silent one when that ends.
func TestTheSilenceOfAMasterLastsAsLongWhateverItsClockDoes(t *testing.T) {
	for _, off := range []time.Duration{-time.Hour, time.Hour} {
		t.Run(off.String(), func(t *testing.T) {
			forgetting(t, 3, func(t *testing.T, w *world) {
				w.bare(kinds["mutex"])
				w.nodes[1].Stop()
				w.nodes[0].Wipe()
				w.nodes[0].ClockStep(off)
				other := w.client().Mutex("a")
				for range 2 { // the second time when its clock is set
					_, err := other.TryAcquire(t.Context())
					wantErr(t, err, redlock.ErrNoQuorum)
					w.nodes[0].ClockStep(-off)
					off = 0
				}
				time.Sleep(time.Minute + time.Second)
				_, err := other.TryAcquire(t.Context())
				wantErr(t, err, nil)
			})
		})
	}
}

// A host boots with its clock behind. All that its master grants until the clock is set would be forgotten then.
func TestAMasterWhoseClockIsBehindDoesNotVoteUntilItIsSet(t *testing.T) {
	forgetting(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		release(t, acquire(t, c.Mutex("a")))
		c.lines[2].meddle(only(node.Acquire, answer(node.Failed(errLost, false)))) // so the lock needs the vote of the second
		losses["restarted empty"](w.nodes[1])
		w.nodes[1].ClockStep(-time.Hour)
		lock := c.Mutex("a", redlock.WithWait(30*time.Second))
		_, err := lock.Acquire(t.Context())
		wantErr(t, err, redlock.ErrNoQuorum)
		w.nodes[1].ClockStep(time.Hour)
		if d := took(func() { acquire(t, lock) }); d > 20*time.Second { // in 30 s it votes, whatever it is told
			t.Errorf("its clock is right, but it took %v", d)
		}
	})
}

// Masters are upgraded in the afternoon, and nobody locks anything until the night.
func TestAMasterThatRestartedLongAgoVotesAtOnce(t *testing.T) {
	for _, keeps := range []bool{true, false} {
		t.Run(fmt.Sprint("it keeps its data: ", keeps), func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, w *world) {
				w.guard = maxTTL(time.Minute)
				c := w.client()
				release(t, acquire(t, c.Mutex("nightly")))
				for _, n := range w.majority() {
					n.Stop()
					if !keeps {
						n.Wipe()
					}
					n.Start()
					time.Sleep(time.Minute + ms)
				}
				if _, err := c.Mutex("nightly").TryAcquire(t.Context()); err != nil {
					t.Error(err)
				}
			})
		})
	}
}
