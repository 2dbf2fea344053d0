package redlock_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/roster"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// listedClient is a client that takes part in the roster.
type listedClient struct {
	*locktest.Client
	log    locktest.Log
	events locktest.Recorder
}

// runRoster is locktest.Run with five masters that have not just started.
func runRoster(t *testing.T, f func(t *testing.T, cl *locktest.Cluster)) {
	t.Helper()
	locktest.RunWithDefaultMaxTTL(t, 5, func(t *testing.T, cl *locktest.Cluster) {
		time.Sleep(time.Hour)
		f(t, cl)
	})
}

// newListed returns a guarded client. Its label is masters, which has a digit for each of them.
func newListed(cl *locktest.Cluster, masters string, opts ...redlock.ClientOption) *listedClient {
	c, own := &listedClient{}, &locktest.Cluster{T: cl.T}
	for _, digit := range masters {
		own.Nodes = append(own.Nodes, cl.Nodes[digit-'1'])
	}
	c.Client = own.Client(append([]redlock.ClientOption{
		bridge.Redlock.WithRoster(true), redlock.WithLabel(masters), redlock.WithRestartGuard(true),
		c.log.Option(), redlock.WithObserver(c.events.Observe),
	}, opts...)...)
	return c
}

// alarms returns the log lines about other clients.
func (c *listedClient) alarms() []string {
	return slices.DeleteFunc(c.log.Since(0), func(line string) bool { return !strings.Contains(line, "another client") })
}

func (c *listedClient) mismatches() []redlock.Event {
	return locktest.FilterEvents[redlock.MismatchEvent](c.events.Since(0))
}

// useLocks makes each client acquire a lock every five seconds, for d.
func useLocks(t *testing.T, d time.Duration, clients ...*listedClient) {
	t.Helper()
	for range d / (5 * time.Second) {
		for _, c := range clients {
			locktest.WantErr(t, locktest.TryUnrelated(t, c.Client), nil)
			locktest.Settle()
		}
		time.Sleep(5 * time.Second)
	}
}

func wantNoAlarm(t *testing.T, clients ...*listedClient) {
	t.Helper()
	for _, c := range clients {
		locktest.WantLines(t, c.alarms())
		locktest.WantEvents(t, c.mismatches())
	}
}

func TestRoster_ReportsOtherMasters(t *testing.T) {
	for other, masters := range map[string]string{"1": "n1", "124": "n1,n2,n4", "12345": "n1,n2,n3,n4,n5", "145": "n1,n4,n5"} {
		runRoster(t, func(t *testing.T, cl *locktest.Cluster) {
			a, b := newListed(cl, other), newListed(cl, "123")
			useLocks(t, 30*time.Second, a, b)
			locktest.WantLines(t, b.alarms(), `level=ERROR msg="redlock: another client uses other masters, so both can hold `+
				`the same lock" client=`+other+" masters="+masters+" ownMasters=n1,n2,n3")
			want := fmt.Sprintf("client %q with the masters %q", other, masters)
			if got := fmt.Sprint(b.mismatches()); got != "["+want+" "+want+"]" || len(a.alarms()) != 1 {
				t.Errorf("events %s, want twice %s; the other client logs %q", got, want, a.alarms())
			}
			health, err := b.Health(t.Context())
			named := health[0].Mismatch != nil && health[0].Mismatch.String() == want
			if err != nil || !named || (health[2].Mismatch != nil) != strings.Contains(other, "3") {
				t.Errorf("Health: %+v, %v", health, err)
			}

			time.Sleep(time.Minute) // the other client is no longer live
			useLocks(t, 5*time.Second, b)
			if health, _ := b.Health(t.Context()); health[0].Mismatch != nil || len(b.mismatches()) != 2 {
				t.Errorf("a minute later: %v, and the events %v", health[0].Mismatch, b.mismatches())
			}
			useLocks(t, 30*time.Second, a, b)
			if len(b.alarms()) != 2 {
				t.Errorf("the log after the other client has returned: %q", b.alarms())
			}
		})
	}
}

func TestRoster_ReportsWeakerGuard(t *testing.T) {
	runRoster(t, func(t *testing.T, cl *locktest.Cluster) {
		off := newListed(cl, "123", redlock.WithRestartGuard(false), redlock.WithMaxTTL(time.Hour))
		short, long := newListed(cl, "231", redlock.WithMaxTTL(15*time.Second)), newListed(cl, "312")
		useLocks(t, 30*time.Second, off, short, long)
		const consequence = `, so a restart can give a lock two holders" `
		unguarded := `level=WARN msg="redlock: another client has no restart guard` + consequence + "client=123 masters=n1,n2,n3"
		wantNoAlarm(t, off)
		locktest.WantLines(t, short.alarms(), unguarded)
		locktest.WantLines(t, long.alarms(), `level=WARN msg="redlock: another client has a shorter WithMaxTTL`+consequence+
			"client=231 masters=n2,n3,n1 maxTTL=15s ownMaxTTL=1m0s", unguarded)
		locktest.WantEvents(t, long.mismatches())
	})
}

func TestRoster_NoAlarmInDocumentedChange(t *testing.T) {
	runRoster(t, func(t *testing.T, cl *locktest.Cluster) {
		old := newListed(cl, "1")
		for masters := range strings.FieldsSeq("12 123 1234 12345 2345 345 34 4") {
			next := newListed(cl, masters)
			useLocks(t, 25*time.Second, old, next)
			useLocks(t, time.Minute, next)
			wantNoAlarm(t, old, next)
			old = next
		}
	})
}

func TestRoster_NoAlarmAfterFault(t *testing.T) {
	for name, fault := range locktest.DataLosses {
		t.Run(name, func(t *testing.T) {
			runRoster(t, func(t *testing.T, cl *locktest.Cluster) {
				clients := []*listedClient{newListed(cl, "123")}
				for _, n := range cl.Nodes[:3] {
					useLocks(t, 5*time.Second, clients...)
					fault(n)
					clients = append(clients, newListed(cl, "321")) // it has never seen the previous server
					useLocks(t, 20*time.Second, clients...)
				}
				cl.Nodes[0].Stop()
				useLocks(t, 25*time.Second, clients...)
				wantNoAlarm(t, clients...)
			})
		})
	}
}

// A master restarts between the two rounds of an announcement, so the card names a server that has already ended.
func TestRoster_NoAlarmForDelayedCard(t *testing.T) {
	for _, skew := range []time.Duration{0, time.Minute, -time.Minute} {
		runRoster(t, func(t *testing.T, cl *locktest.Cluster) {
			cl.Nodes[0].ClockStep(skew)
			slow, next := newListed(cl, "123"), newListed(cl, "123")
			onCard := func(f locktest.Fault) locktest.Injector {
				return func(op *node.Op) locktest.Fault {
					if op.Card != nil {
						return f
					}
					return locktest.Fault{}
				}
			}
			slow.Inject(onCard(locktest.Fault{Late: 10 * time.Second}))
			slow.Links[2].Inject(onCard(locktest.Disconnect(nil))) // the card does not reach the new server
			useLocks(t, 5*time.Second, slow)
			locktest.RestartEmpty(cl.Nodes[2])
			time.Sleep(6 * time.Second)
			useLocks(t, 5*time.Second, next)
			wantNoAlarm(t, next)
		})
	}
}

func TestRoster_AnnouncesOnlyWhileLocksAreUsed(t *testing.T) {
	runRoster(t, func(t *testing.T, cl *locktest.Cluster) {
		holder, refused := newListed(cl, "123"), newListed(cl, "321")
		wantRounds := func(c *listedClient, want int) {
			t.Helper()
			time.Sleep(time.Second)
			if len(c.Sent(node.Roster)) != want {
				t.Errorf("%d rounds, want %d", len(c.Sent(node.Roster)), want)
			}
		}
		wantRounds(holder, 0)
		l := locktest.Acquire(t, holder.Mutex("a", redlock.WithAutoExtend(true)))
		locktest.WantTry(t, refused.Mutex("a"), redlock.ErrHeld)
		time.Sleep(50 * time.Second)
		locktest.Release(t, l)
		time.Sleep(time.Hour)
		wantRounds(holder, 6)
		wantRounds(refused, 2)
		if cards := cl.Nodes[0].Run(&holder.Sent(node.Roster)[0].Op).Server.Cards; len(cards) != 1 {
			t.Errorf("one configuration has the cards %v", cards)
		}
	})
}

func TestRoster_FailureDoesNotAffectLocks(t *testing.T) {
	for _, fault := range []locktest.Injector{
		locktest.DropReply, locktest.Disconnect, locktest.Reply(node.Failed(locktest.ErrReplyLost, true)),
	} {
		runRoster(t, func(t *testing.T, cl *locktest.Cluster) {
			c := newListed(cl, "123")
			c.Inject(locktest.Only(node.Roster, fault))
			for range 3 {
				locktest.WantElapsed(t, 0, func() { locktest.WantTry(t, c.Mutex("a"), nil) })
				time.Sleep(roster.Interval + time.Second)
			}
			locktest.WantLines(t, c.log.Since(0))
			locktest.WantEvents(t, locktest.FilterEvents[redlock.NodeEvent](c.events.Since(0)))
		})
	}
}

// The bubble also shows that no goroutine remains.
func TestRoster_HungMasterDoesNotDelayShutdown(t *testing.T) {
	runRoster(t, func(t *testing.T, cl *locktest.Cluster) {
		useLocks(t, 5*time.Second, newListed(cl, "1"))
		cl.Nodes[2].Freeze()
		shutDown := func(c *listedClient) time.Duration {
			locktest.Acquire(t, c.Mutex("a"))
			return locktest.Elapsed(func() { locktest.WantErr(t, c.Shutdown(t.Context()), nil) })
		}
		c := newListed(cl, "123")
		if with, without := shutDown(c), shutDown(newListed(cl, "123", bridge.Redlock.WithRoster(false))); with > without {
			t.Errorf("Shutdown takes %v, but %v without the roster", with, without)
		}
		if len(c.alarms()) != 1 || len(c.mismatches()) != 1 {
			t.Errorf("the short-lived client logs %q, and emits %v", c.alarms(), c.mismatches())
		}

		c = newListed(cl, "124") // only the announcement hangs
		c.Links[2].Inject(locktest.Only(node.Roster, locktest.Latency(time.Hour)))
		if took := shutDown(c); took > locktest.NodeTimeout/4 {
			t.Errorf("Shutdown takes %v", took)
		}
	})
}
