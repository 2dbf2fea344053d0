package memnode

import (
	"errors"
	"fmt"
	"maps"
	"strconv"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/script"
)

// The batch script completes an acquire itself only if no rule applies. Each case makes one rule apply, to a name that
// is alone or first in a batch, and compares the votes and all keys with those of the general script.
func TestBatch_FastPathLeavesRulesToGeneralScript(t *testing.T) {
	const ttl, counterTTL = 10 * time.Second, time.Hour
	now, guard := time.UnixMilli(1_800_000_000_000), node.NewRestartGuard("lock", time.Minute, 0)
	after := func(d time.Duration) int64 { return now.Add(d).UnixMilli() }
	counter := func(d time.Duration) string { return strconv.FormatInt(now.Add(d).UnixMicro(), 10) }
	horizon := func(end, longest time.Duration) entry {
		return entry{text: fmt.Sprintf("%d.%d", after(end), longest.Milliseconds())}
	}
	a, errA := node.NewKeys("lock", "a")
	b, errB := node.NewKeys("lock", "b")
	if err := errors.Join(errA, errB); err != nil {
		t.Fatal(err)
	}
	id := fmt.Sprintf("%040x", 1)
	for name, tt := range map[string]struct {
		key   string
		value entry
		skew  time.Duration
	}{
		"no rule":            {},
		"holder":             {key: a.Lock, value: entry{text: "other"}},
		"tombstone":          {key: string(a.AppendTombstone(nil, "holder"))},
		"reservation":        {key: a.Reservation, value: entry{text: "waiter"}},
		"copy":               {key: a.Copies, value: entry{set: []member{{name: "W other", score: after(ttl)}}}},
		"quarantine":         {key: guard.Record, value: entry{text: id + " told " + counter(0) + " 5000"}},
		"near horizon":       {key: guard.Horizon, value: horizon(ttl-time.Millisecond, ttl)},
		"short horizon":      {key: guard.Horizon, value: horizon(2*ttl, ttl-time.Millisecond)},
		"older horizon":      {key: guard.Horizon, value: entry{text: strconv.FormatInt(after(ttl/2), 10)}},
		"counter behind":     {key: a.Fence, value: entry{text: counter(-time.Second), expires: after(time.Minute)}},
		"counter ahead":      {key: a.Fence, value: entry{text: counter(0), expires: after(time.Minute)}},
		"lasting counter":    {key: a.Fence, value: entry{text: "1", expires: after(2 * counterTTL)}},
		"persistent counter": {key: a.Fence, value: entry{text: "1"}},
		"client ahead":       {skew: 2 * time.Second},
		"client behind":      {skew: -2 * time.Second},
	} {
		for _, names := range [][]node.Keys{{a}, {a, b}} {
			keys := map[string]entry{guard.Record: {text: id}, guard.Horizon: horizon(2*ttl, ttl), tt.key: tt.value}
			batched := &store{now: now, runID: id, keys: keys, purgeAt: minPurgeSize}
			general := &store{now: now, runID: id, keys: maps.Clone(keys), purgeAt: minPurgeSize}
			var ops []*node.Op
			var want []node.Vote
			for i := range names {
				op := node.Op{
					Kind: node.Acquire, Keys: names[i : i+1], Holder: "holder", TTL: ttl, Lifetime: ttl,
					CounterTTL: counterTTL, Floor: now.Add(tt.skew).UnixMicro(), Guard: guard,
				}
				alone := op
				alone.ForceTombstone = true // prevents batching, and has no other effect
				ops, want = append(ops, &op), append(want, votesOf(t, general, &alone)...)
			}
			got := fmt.Sprintf("%+v\n%+v", votesOf(t, batched, ops...), batched.keys)
			if want := fmt.Sprintf("%+v\n%+v", want, general.keys); got != want {
				t.Errorf("%s, %d names:\n%s\nwant\n%s", name, len(names), got, want)
			}
		}
	}
}

func votesOf(t *testing.T, s *store, ops ...*node.Op) []node.Vote {
	t.Helper()
	reply, err := s.eval(ops)
	if err != nil {
		t.Fatal(err)
	}
	return script.DecodeBatch(nil, ops, reply, func(err error) node.Vote { return node.Failed(err, true) })
}
