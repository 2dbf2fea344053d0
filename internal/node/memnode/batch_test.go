package memnode_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
)

func TestBatch_MatchesGeneralScripts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := memnode.New("batch", time.Second), memnode.New("alone", time.Second)
		pair := nodetest.Pair{A: a, B: b, Now: time.Now, Pass: time.Sleep, Forget: func() {
			a.Wipe()
			b.Wipe()
		}}
		nodetest.Batches(t, pair, func(ops []*node.Op) (votes []node.Vote) {
			for len(votes) < len(ops) {
				votes = append(votes, a.RunBatch(ops[len(votes):])...)
			}
			return votes
		}, 1, 1000)
	})
}
