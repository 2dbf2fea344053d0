package redisnode_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// readerOp returns a step of a waiting reader.
func readerOp(kind node.Kind) *node.Op {
	keys, _ := node.NewKeys("lock", "a") // the name is valid
	ticket := &node.Ticket{Waiter: "reader", Channel: "c", Number: 10, Fair: true, Settled: true}
	return &node.Op{
		Kind: kind, Primitive: node.Reader, Keys: []node.Keys{keys.For(node.Reader)},
		Holder: "h", TTL: time.Minute, Ticket: ticket, Tickets: []*node.Ticket{ticket},
	}
}

func TestQueue_RenewsTicketsWhenOutOfMemory(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	if err := s.DB.ConfigSet(t.Context(), "maxmemory", "1").Err(); err != nil {
		t.Fatal(err)
	}
	if v := nodetest.Ask(open(t, s), readerOp(node.Renew)); v.Verdict != node.Granted {
		t.Errorf("%+v", v)
	}
}

// Earlier releases do not reset the mark up to which the queue has only readers.
func TestQueue_ReaderYieldsToReturningWriterOfEarlierRelease(t *testing.T) {
	s, _ := redistest.StartStill(t, time.Now())
	n, ctx, keys := open(t, s), t.Context(), readerOp(node.Enqueue).Keys[0]
	nodetest.Ask(n, readerOp(node.Enqueue))
	passing := readerOp(node.Acquire)
	passing.Holder, passing.Ticket = "other", nil
	nodetest.Ask(n, passing)
	metadata := s.DB.HGetAll(ctx, keys.Waiters).Val()
	if metadata["readers"] == "" {
		t.Fatalf("no mark in %q", metadata)
	}
	s.DB.ZAdd(ctx, keys.Queue, redis.Z{Score: 1, Member: "writer"})
	s.DB.HSet(ctx, keys.Waiters, "writer", strings.Replace(metadata["reader"], "R", "W", 1))
	if v := nodetest.Ask(n, readerOp(node.Acquire)); v.Reason != node.Ahead {
		t.Errorf("%+v", v)
	}
}
