package memnode_test

import (
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const timeout = time.Second

// scaled returns the size of a test: n, or a tenth of it with -short.
func scaled(n int) int {
	if testing.Short() {
		return n / 10
	}
	return n
}

func TestConformance_EdgeCases(t *testing.T) {
	nodetest.EdgeCases(t, memnode.New("m", timeout))
}

func TestConformance_RestartRecord(t *testing.T) {
	n := memnode.New("m", timeout)
	nodetest.Quarantine(t, n, n.Evict)
}

// Identical masters must give identical replies, or the suite itself is wrong.
func TestConformance_WithItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := memnode.New("a", timeout), memnode.New("b", timeout)
		nodetest.Run(t, nodetest.Pair{
			A: a, B: b, Now: a.Now, Advance: time.Sleep, Wipe: func() { a.Wipe(); b.Wipe() },
			Evict: func(key string) { a.Evict(key); b.Evict(key) },
		}, 1, scaled(3000))
	})
}

func acquire(t *testing.T, holder string, ttl time.Duration) *node.Op {
	t.Helper()
	keys, err := node.NewKeys("lock", "x")
	if err != nil {
		t.Fatal(err)
	}
	return &node.Op{
		Kind: node.Acquire, Keys: []node.Keys{keys}, Holder: holder, TTL: ttl,
		Floor: time.Now().UnixMicro(), CounterTTL: time.Hour,
	}
}

func TestBatch_MatchesGeneralScripts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := memnode.New("batch", time.Second), memnode.New("alone", time.Second)
		pair := nodetest.Pair{A: a, B: b, Now: time.Now, Advance: time.Sleep, Wipe: func() {
			a.Wipe()
			b.Wipe()
		}}
		nodetest.Batches(t, pair, func(ops []*node.Op) (votes []node.Vote) {
			for len(votes) < len(ops) {
				votes = append(votes, a.RunBatch(ops[len(votes):])...)
			}
			return votes
		}, 1, scaled(1000))
	})
}
