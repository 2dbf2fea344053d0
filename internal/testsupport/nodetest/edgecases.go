package nodetest

import (
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// EdgeCases checks the votes of n on a fixed sequence of edge cases that random operations rarely reach.
func EdgeCases(t *testing.T, n node.Node) {
	t.Helper()
	keys, err := node.NewKeys("table", "x")
	if err != nil {
		t.Fatal(err)
	}
	mutex := []node.Keys{keys}
	now := time.Now().UnixMicro()
	ahead := now + time.Hour.Microseconds()
	acquire := func(holder string) *node.Op {
		return &node.Op{Kind: node.Acquire, Keys: mutex, Holder: holder, TTL: longTTL, Floor: now, CounterTTL: longTTL}
	}
	extend := func(holder string, ttl time.Duration, token int64) *node.Op {
		return &node.Op{Kind: node.Extend, Keys: mutex, Holder: holder, TTL: ttl, Token: token, CounterTTL: longTTL}
	}
	raise := func(holder string, token int64) *node.Op {
		return &node.Op{Kind: node.Raise, Keys: mutex, Holder: holder, Token: token, CounterTTL: longTTL}
	}
	repair := func(holder string) *node.Op {
		return &node.Op{Kind: node.Repair, Keys: mutex, Holder: holder, TTL: longTTL, Token: now, CounterTTL: longTTL}
	}
	release := func(holder string, tombstoneTTL time.Duration) *node.Op {
		return &node.Op{Kind: node.Release, Keys: mutex, Holder: holder, TombstoneTTL: tombstoneTTL}
	}
	held := func(v node.Vote) bool {
		return v.Verdict == node.Refused && v.Reason == node.Held && v.Holder == "a" && v.TTL > longTTL-time.Minute && v.TTL <= longTTL
	}
	refused := func(why node.Reason) func(v node.Vote) bool {
		return func(v node.Vote) bool { return v.Verdict == node.Refused && v.Reason == why }
	}
	permit := func(kind node.Kind, holder string, slot int) *node.Op {
		return &node.Op{
			Kind: kind, Primitive: node.Semaphore, Keys: []node.Keys{keys.For(node.Semaphore)}, Permits: 2,
			Slot: slot, Exact: true, Holder: holder, TTL: longTTL, CounterTTL: longTTL,
		}
	}
	anySlot := func(op *node.Op) *node.Op {
		op.Exact = false
		return op
	}
	replacing := func(detached string, op *node.Op) *node.Op {
		op.Replaces, op.ReplacedTTL = detached, longTTL
		return op
	}
	reader := func(kind node.Kind, holder string, number int64) *node.Op {
		return &node.Op{
			Kind: kind, Primitive: node.Reader, Keys: []node.Keys{keys.For(node.Reader)}, Holder: holder,
			TTL: longTTL, Floor: now, Token: ahead + number, CounterTTL: longTTL,
		}
	}
	granted := func(v node.Vote) bool { return v.Verdict == node.Granted }
	drew := func(number int64) func(v node.Vote) bool {
		return func(v node.Vote) bool { return v.Verdict == node.Granted && v.Number == number }
	}
	for _, step := range []struct {
		what string
		op   *node.Op
		ok   func(v node.Vote) bool
	}{
		{"verify of nothing", &node.Op{Kind: node.Verify, Keys: mutex, Holder: "a"}, refused(node.Missing)},
		{"extend of nothing", extend("a", longTTL, 0), refused(node.Missing)},
		{"raise of nothing", raise("a", now), refused(node.Missing)},
		{"release of nothing", release("a", 0), refused(node.Missing)},
		{"the first number is the floor", acquire("a"), drew(now)},
		{"a repeated acquire draws anew", acquire("a"), drew(now + 1)},
		{"another holder", acquire("b"), held},
		{"extend by another", extend("b", longTTL, 0), held},
		{"release by another", release("b", 0), held},
		{"raise to where it is", raise("a", now+1), func(v node.Vote) bool {
			return v.Reason == node.Outbid && v.Number == now+1
		}},
		{"raise by one", raise("a", now+2), granted},
		{"raise to where it was", raise("a", now), refused(node.Outbid)},
		{"extend with a higher token lifts the counter", extend("a", longTTL, now+10), granted},
		{"extend with a lower token does not lower it", extend("a", longTTL, now), granted},
		{"the next number", acquire("a"), drew(now + 11)},
		{"a shorter extension", extend("a", shortTTL, 0), granted},
		{"it shortened nothing", acquire("b"), held},
		{"repair of what is there", repair("a"), granted},
		{"repair over another", repair("b"), held},
		{"release leaves no tombstone where it finds the lock", release("a", longTTL), granted},
		{"so the holder can acquire again", acquire("a"), granted},
		{"release with a forced tombstone", &node.Op{
			Kind: node.Release, Keys: mutex, Holder: "a", TombstoneTTL: longTTL, ForceTombstone: true,
		}, granted},
		{"a late acquire", acquire("a"), refused(node.Tombstoned)},
		{"a late repair", repair("a"), refused(node.Tombstoned)},
		{"a tombstone is one holder's", acquire("b"), granted},
		{"release without the lock leaves a tombstone", release("c", longTTL), refused(node.Held)},
		{"which counts", acquire("c"), refused(node.Tombstoned)},
		{"a permit", permit(node.Acquire, "d", 1), granted},
		{"an acquire moves it", permit(node.Acquire, "d", 0), granted},
		{"extend of a permit", permit(node.Extend, "d", 0), granted},
		{"its late first request does not move it back", anySlot(permit(node.Acquire, "d", 1)), func(v node.Vote) bool {
			return v.Verdict == node.Granted && v.Slot == 0
		}},
		{"repair of a permit", permit(node.Repair, "e", 1), granted},
		{"release of a permit", permit(node.Release, "e", 1), granted},
		{"so the permit can be had again", permit(node.Acquire, "e", 1), granted},
		{"resume of a permit in another's slot", replacing("e", permit(node.Acquire, "h", 0)), refused(node.Held)},
		{"resume of a permit in a free slot", replacing("e", permit(node.Acquire, "h", 2)), refused(node.Missing)},
		{"resume of a permit of a full semaphore", replacing("e", permit(node.Acquire, "h", 1)), func(v node.Vote) bool {
			return v.Verdict == node.Granted && v.Slot == 1
		}},
		{"which can be repeated", replacing("e", permit(node.Acquire, "h", 1)), granted},
		{"but not by another successor", replacing("e", permit(node.Acquire, "i", 1)), refused(node.Held)},
		{"a late repair of the detached permit", permit(node.Repair, "e", 1), refused(node.Tombstoned)},
		{"a reader", reader(node.Acquire, "f", 0), granted},
		{"another reader", reader(node.Acquire, "g", 0), granted},
		{"a raise that skips numbers", reader(node.Raise, "f", 10), granted},
		{"its token is taken", reader(node.Raise, "g", 10), refused(node.Outbid)},
		{"a skipped number is free", reader(node.Raise, "g", 5), granted},
		{"but only once", reader(node.Raise, "f", 5), refused(node.Outbid)},
		{"a mutex draws a number", acquire("b"), drew(ahead + 11)},
		{"and another", acquire("b"), drew(ahead + 12)},
		{"which is above the readers' records", reader(node.Raise, "f", 11), refused(node.Outbid)},
		{"and ends the use of numbers that they skipped", reader(node.Raise, "f", 7), refused(node.Outbid)},
		{"a raise beyond it", reader(node.Raise, "f", 20), granted},
		{"does not make it look skipped", reader(node.Raise, "g", 11), refused(node.Outbid)},
		{"resume of a mutex", replacing("b", acquire("j")), granted},
		{"a second successor", replacing("b", acquire("k")), refused(node.Held)},
		{"a late repair of the detached mutex", repair("b"), refused(node.Tombstoned)},
	} {
		if v := Ask(n, step.op); !step.ok(v) {
			t.Errorf("%s: %+v", step.what, v)
		}
	}
}
