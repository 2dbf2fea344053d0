package nodetest

import (
	"fmt"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// Batches checks that batching changes no result. The send function must run random mutex operations on p.A as a batch
// and return their votes; p.B runs them one by one with the general scripts.
func Batches(t *testing.T, p Pair, send func([]*node.Op) []node.Vote, seed uint64, steps int) {
	t.Helper()
	a, b := listen(t, p.A), listen(t, p.B)
	s := newSequence(seed)
	for step := range steps {
		if step%100 == 0 {
			p.Wipe()
		}
		if step%100 == 0 || step%100 == 10 { // begins a quarantine, and ends it
			for i, n := range []node.Node{p.A, p.B} {
				check := &node.Op{Kind: node.Check, Guard: guard, Floor: p.Now().UnixMicro()}
				check.Resolution.Expected = s.records[i]
				s.records[i] = Ask(n, check).Restart.Record
			}
		}
		ops := s.nextBatch(p.Now())
		for i, va := range send(ops) {
			general := *ops[i]
			general.ForceTombstone = true // prevents batching, and has no other effect without TombstoneTTL
			vb := Ask(p.B, &general)
			if problem := diffVotes(ops[i], va, vb); problem != "" {
				t.Fatalf("seed %d, step %d: %s\n%+v\nbatch: %+v\nalone: %+v", seed, step, problem, *ops[i], va, vb)
			}
		}
		check := &node.Op{Kind: node.Check, Guard: guard, Floor: p.Now().UnixMicro()}
		if ma, mb := Ask(p.A, check).Restart, Ask(p.B, check).Restart; ma.Remaining != mb.Remaining || ma.Longest != mb.Longest {
			t.Fatalf("seed %d, step %d: RECORD:last differs\nbatch: %+v\nalone: %+v", seed, step, ma, mb)
		}
		compareWakeups(t, p, a, b)
		if s.rng.IntN(4) == 0 {
			p.Advance(pick(s.rng, s.timeStep(), 2*longTTL))
		}
	}
}

// nextBatch returns mutex acquires and releases, most of which can be batched.
func (s *sequence) nextBatch(now time.Time) []*node.Op {
	ops := make([]*node.Op, 1+s.rng.IntN(2*numNames))
	g := pick(s.rng, nil, guard, guard)
	for i := range ops {
		name, ttl := s.rng.IntN(numNames), pick(s.rng, shortTTL, longTTL)
		op := &node.Op{
			Kind: pick(s.rng, node.Acquire, node.Release), Keys: s.keys[name : name+1], Holder: fmt.Sprint("holder-", s.rng.IntN(2)),
			TTL: ttl, Lifetime: ttl, Floor: s.clientTime(now), CounterTTL: pick(s.rng, 0, shortTTL, longTTL, longTTL), Guard: g,
		}
		switch {
		case op.Kind == node.Release && s.rng.IntN(10) == 0:
			op.TombstoneTTL, op.ForceTombstone = shortTTL, true
		case op.Kind == node.Acquire && s.rng.IntN(2) == 0:
			op.Ticket = &node.Ticket{Waiter: op.Holder, Channel: pick(s.rng, channels[0], channels[0], channels[1]), New: true}
		}
		ops[i] = op
	}
	return ops
}
