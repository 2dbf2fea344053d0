package redisnode

import (
	"errors"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestNoScript_CallIsNotReplayed(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	p := openVotingConn(t, &redis.Options{Addr: s.Addr})
	wantVotes(t, sendAll(p, acquireOf("a"), releaseOf("a")), "granted", "granted")
	s.DB.ScriptFlush(t.Context())

	// The rollback is the first use of its script, so it runs. A replay of the acquire would leave the lock behind.
	acquire, rollback := &node.Call{Op: acquireOf("a")}, &node.Call{Op: releaseOf("a")}
	rollback.Op.Rollback = true
	p.send([]*node.Call{acquire, rollback})
	p.pending.Wait()
	v, _ := acquire.Vote()
	if v.Delivery != node.Unsent || !errors.Is(v.Err, node.ErrTryAgain) || !acquire.MayRetry() {
		t.Errorf("the acquire: %+v, want an unsent call that the engine repeats", v)
	}
	if keys := s.Keys("lock:*"); len(keys) > 0 {
		t.Errorf("left behind: %q", keys)
	}
}

func TestNoScript_ReloadsEveryScript(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	p := openVotingConn(t, &redis.Options{Addr: s.Addr})
	verify, inspect := op(node.Verify, "a", "a"), op(node.Inspect, "a", "a")
	sendAll(p, verify, inspect)
	s.DB.ScriptFlush(t.Context())
	wantVotes(t, sendAll(p, verify), "NOSCRIPT")
	for range 2 { // as behind a proxy, whose other shards still lack the script
		wantVotes(t, sendAll(p, verify), "refused")
		s.DB.ScriptFlush(t.Context())
	}

	p.reloadUntil.Store(new(time.Now())) // the second attempts are over
	before := s.Calls("eval")
	wantVotes(t, sendAll(p, inspect, inspect), "granted", "granted")
	if sources := s.Calls("eval") - before; sources != 1 {
		t.Errorf("the source was sent %d times, want once", sources)
	}
}

func TestNoScript_SparesCallsThatAreNotRepeated(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	p := openVotingConn(t, &redis.Options{Addr: s.Addr})
	takeover := op(node.Acquire, "a", "a")
	takeover.Replaces, takeover.ReplacedTTL = "b", time.Minute
	ops := []*node.Op{
		takeover, {Kind: node.Check, Guard: batchGuard},
		{Kind: node.ListLong, Guard: batchGuard, Page: new(node.Page)},
		{Kind: node.CopyLong, Guard: batchGuard, Page: new(node.Page)},
	}
	sendAll(p, ops...)
	s.DB.ScriptFlush(t.Context())
	for i, v := range sendAll(p, ops...) {
		if v.Err != nil {
			t.Errorf("%v: %v", ops[i].Kind, v.Err)
		}
	}
}

// Every waiter that gives up sends a dequeue, so an overloaded master gets many.
func TestNoScript_DequeuesShareOneSource(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	p := openVotingConn(t, &redis.Options{Addr: s.Addr})
	dequeue := op(node.Dequeue, "a", "a")
	dequeue.Ticket = &node.Ticket{Waiter: "a", Channel: channel}
	before := s.Calls("eval")
	wantVotes(t, sendAll(p, dequeue, dequeue), "granted", "granted")
	if sources := s.Calls("eval") - before; sources != 1 {
		t.Errorf("the source was sent %d times, want once", sources)
	}
}
