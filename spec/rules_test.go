// Package spec_test tries on the real code the rules of the models that no test of package redlock isolates.
package spec_test

import (
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

var longTTL = redlock.WithTTL(10 * time.Minute)

// A short lease is on the first two masters. Each case is the counterexample of the rule that it is named after.
func TestRules_QuarantineCoversLostLease(t *testing.T) {
	for rule, restarts := range map[string][][]int{
		"HORIZON":  {{0}},      // the second master reports the lock
		"INHERIT":  {{0}, {1}}, // only the first master's quarantine shows it
		"INFORMED": {{0, 1}},   // no master knows of it
	} {
		t.Run(rule, func(t *testing.T) {
			locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				rival := cl.Client()
				l := cl.AcquireBareQuorum(locktest.ExclusiveKinds["mutex"],
					redlock.WithTTL(time.Minute), redlock.WithAutoExtend(false))
				for _, together := range restarts {
					for _, i := range together {
						locktest.RestartEmpty(cl.Nodes[i])
					}
					_, _ = rival.Health(t.Context()) // starts resolving
					time.Sleep(5 * time.Second)
				}
				locktest.WantExclusive(t, l, rival, 10*time.Second)
			})
		})
	}
}

// REAL_LOCK: the first master grants a slow acquire and is flushed. It has a copy by the time it is asked to confirm.
func TestRules_CopyDoesNotConfirm(t *testing.T) {
	locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c, resolver := cl.SlowClient(), cl.Client()
		c.Links[0].Inject(locktest.Only(node.Extend, locktest.Latency(5*time.Second)))
		// This is slow, allowing for drift. After a full second, the masters would draw different numbers, and the
		// attempt would fail in its raise anyway.
		c.Links[1].Inject(locktest.Only(node.Acquire, locktest.Latency(995*time.Millisecond)))
		c.Links[2].Inject(locktest.Disconnect)
		time.AfterFunc(time.Millisecond, cl.Nodes[0].Wipe)
		time.AfterFunc(2*time.Second, func() { _ = locktest.TryUnrelated(t, resolver) })
		_, err := c.Mutex("a", longTTL, redlock.WithRetry(redlock.RetryPolicy{Attempts: 1})).Acquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrUndecided)
	})
}

// REAL_LOCK: a slow extension needs the first master, which has only a copy until that extension repairs it.
func TestRules_RepairedCopyDoesNotConfirm(t *testing.T) {
	locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.SlowClient()
		l := locktest.Acquire(t, c.Mutex("a", longTTL, redlock.WithAutoExtend(false)))
		cl.RollingRestart(0)
		c.Links[1].Inject(locktest.Only(node.Extend, locktest.Latency(2*node.MaxRoundSpan)))
		c.Links[2].Inject(locktest.Disconnect)
		locktest.WantErr(t, l.Extend(t.Context(), time.Hour), nil)
		if rounds := len(c.Links[1].Sent(node.Extend)); rounds <= 2 {
			t.Errorf("%d rounds, want a second attempt after the first and its confirmation", rounds)
		}
	})
}

// ABSTAIN: a master that abstains from a downgrade still has the hold, so other masters must be able to copy it.
func TestRules_AbstentionKeepsIndexEntry(t *testing.T) {
	locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c, n := cl.Client(), cl.Nodes[0]
		rw := c.RWMutex("a", longTTL, redlock.WithAutoExtend(false))
		l := locktest.Acquire(t, rw.Writer())
		time.Sleep(time.Millisecond)
		n.Stop()
		n.Start()
		locktest.WantErr(t, rw.Downgrade(t.Context(), l), nil)
		time.Sleep(time.Millisecond)
		list := &node.Op{Kind: node.ListLong, Guard: c.Sent(node.Acquire)[0].Op.Guard, Page: &node.Page{}}
		if entries := n.Run(list).Restart.Page.Entries; len(entries) != 1 {
			t.Errorf("the index has %+v, want the hold", entries)
		}
	})
}

// ABSTAIN: the extension needs the first master, which has only a copy, and has just reloaded it.
func TestRules_ReloadedCopyAbstains(t *testing.T) {
	locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c, resolver := cl.Client(), cl.Client()
		l := locktest.Acquire(t, c.Mutex("a", longTTL, redlock.WithAutoExtend(false)))
		cl.RollingRestart(0)
		c.Links[0].Inject(locktest.Only(node.Repair, locktest.Disconnect))
		c.Links[1].Inject(locktest.Disconnect)
		cl.Nodes[0].Stop()
		cl.Nodes[0].Start()
		took := locktest.Elapsed(func() {
			_, _ = resolver.Health(t.Context())
			locktest.WantErr(t, l.Extend(t.Context(), time.Hour), nil)
		})
		if took < node.MaxRoundSpan {
			t.Errorf("the copy counted after %v", took)
		}
	})
}

// REFUSE_LONGER: a master that has reloaded a reader refuses its raise even after the quarantine is resolved.
func TestRules_WholeQuarantineRefusesRaise(t *testing.T) {
	locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		l := locktest.Acquire(t, c.RWMutex("a", redlock.WithTTL(time.Minute)).Reader())
		time.Sleep(time.Millisecond)
		raise := c.Sent(node.Acquire)[0].Op
		raise.Kind, raise.Token = node.Raise, int64(l.Token())+1
		cl.Nodes[0].Stop()
		cl.Nodes[0].Start()
		_, _ = c.Health(t.Context())
		time.Sleep(5 * time.Second)
		for i, want := range []node.Verdict{node.Refused, node.Granted} {
			if v := cl.Nodes[i].Run(&raise); v.Verdict != want {
				t.Errorf("master %d: %v, want %v", i, v.Verdict, want)
			}
		}
	})
}

// Only the request for an exact slot may move a permit, even if another holder's copy has arrived in its slot.
func TestRules_LateAcquireLeavesPermitBesideCopy(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		n, keys := cl.Nodes[0], locktest.Keys(t, "a").For(node.Semaphore)
		acquire := &node.Op{
			Kind: node.Acquire, Primitive: node.Semaphore, Keys: []node.Keys{keys}, Permits: 2, Holder: "h", TTL: time.Hour,
		}
		first := n.Run(acquire)
		guard := node.NewRestartGuard("", time.Minute, 0)
		copied := n.Run(&node.Op{
			Kind: node.CopyLong, Guard: guard, Destination: n.Run(&node.Op{Kind: node.Check, Guard: guard}).Restart.Record,
			Page: &node.Page{Entries: []node.Entry{{Key: keys.Copies, Hold: "0 other", Remaining: time.Hour}}},
		})
		if first.Verdict != node.Granted || first.Slot != 0 || copied.Verdict != node.Granted {
			t.Fatalf("acquire: %+v, copy: %+v", first, copied)
		}
		if v := n.Run(acquire); v.Verdict != node.Refused {
			t.Errorf("the repeated acquire was %v, with slot %d", v.Verdict, v.Slot)
		}
	})
}
