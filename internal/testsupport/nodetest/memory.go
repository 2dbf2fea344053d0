package nodetest

import (
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// Memory checks when a node votes that may have forgotten locks. evict makes it lose a key.
func Memory(t *testing.T, n node.Node, evict func(key string)) {
	t.Helper()
	guard := node.NewRestartGuard("memory", long)
	keys, err := node.NewKeys("memory", "x")
	if err != nil {
		t.Fatal(err)
	}
	tell := func(seen node.Record, left time.Duration) *node.RestartState {
		return Ask(n, &node.Op{Kind: node.Check, Guard: guard, Expected: seen, TTL: left, Floor: time.Now().UnixMicro()}).Restart
	}
	for p := node.Mutex; p <= node.Writer; p++ {
		longLocks(t, n, p)
		ask := func(kind node.Kind, g *node.RestartGuard, stays time.Duration) node.Vote {
			op := &node.Op{Kind: kind, Primitive: p, Keys: []node.Keys{keys.For(p)}, Holder: "a", TTL: short, Permits: 1, Guard: g, Lifetime: stays, CounterTTL: long}
			op.Floor = time.Now().UnixMicro()
			return Ask(n, op)
		}
		want := func(what string, ok bool) {
			t.Helper()
			if !ok {
				t.Errorf("%v: not %s", p, what)
			}
		}
		silent := ask(node.Acquire, guard, short)
		want("silent without a record", silent.Verdict == node.Unknown && silent.Reason == node.Quarantined && silent.TTL > long-time.Minute && silent.TTL <= long)
		want("new for a client that has met nobody", silent.Unresolved && silent.VotesSoon == (p == node.Mutex))
		want("there for a client without the guard", ask(node.Acquire, nil, 0).Verdict == node.Granted)
		guard.ObserveVote(node.Vote{Verdict: node.Refused})
		for _, kind := range []node.Kind{node.Verify, node.Extend, node.Repair, node.Release} {
			want("there for a "+kind.String(), ask(kind, nil, 0).Verdict == node.Granted)
		}

		seen := tell("", 0).Record
		want("silent by its record", !seen.Votes() && seen.Unresolved() && seen.IsNew() == silent.VotesSoon)
		want("told by another record", tell(seen+"0", long/2).Record == seen)
		told := tell(seen, long/2)
		want("told", !told.Record.Votes() && !told.Record.Unresolved() && told.Remaining > 0 && told.Remaining <= long/2)
		silent = ask(node.Acquire, guard, short)
		want("silent for as long as it was told", silent.Reason == node.Quarantined && !silent.Unresolved && silent.TTL > 0 && silent.TTL <= long/2)
		want("let in", tell(told.Record, 0).Record.Votes())
		want("let in once", tell(told.Record, short).Record.Votes())

		for kind, stays := range map[node.Kind]time.Duration{node.Acquire: long, node.Extend: 2 * long, node.Repair: 3 * long} {
			tell("", 0) // nobody knows what else was granted
			want("there for everybody", ask(node.Acquire, guard, 0).Verdict == node.Granted)
			want("there for a "+kind.String(), ask(kind, guard, stays).Verdict == node.Granted)
			left := tell("", 0).Remaining
			want("aware of how long what it granted can last", left > stays-time.Minute && left <= stays+time.Second)
			ask(node.Release, nil, 0)
			evict(guard.Horizon)
		}
		want("the same master", strings.HasPrefix(string(seen), string(tell("", 0).Record)+" "))
		evict(guard.Record)
		evict(guard.Horizon)
	}
}
