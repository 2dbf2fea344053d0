package redisnode

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// batchingWire returns a connection to a master that votes.
func batchingWire(t *testing.T, opt *redis.Options) *wire {
	t.Helper()
	w := openWire(t, opt)
	seen := sendAll(w, &node.Op{Kind: node.Check, Guard: batchGuard})[0].Restart.Record
	sendAll(w, &node.Op{Kind: node.Check, Guard: batchGuard, Expected: seen})
	return w
}

func openWire(t *testing.T, opt *redis.Options) *wire {
	t.Helper()
	n := new(ServerRegistry).Open(opt.Addr, opt, limit)
	c, err := n.login(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	w := newWire(n.lane, c)
	t.Cleanup(w.close)
	return w
}

// sendAll sends ops as if they had been queued together, and returns their votes.
func sendAll(w *wire, ops ...*node.Op) []node.Vote {
	calls, votes := make([]*node.Call, len(ops)), make([]node.Vote, len(ops))
	for i := range ops {
		calls[i] = &node.Call{Op: ops[i]}
	}
	w.send(calls, false)
	w.sendAgain()
	for i, c := range calls {
		votes[i], _ = c.Vote()
	}
	return votes
}

// wantVotes checks that each vote has the given verdict, or an error that contains the text.
func wantVotes(t *testing.T, votes []node.Vote, want ...string) {
	t.Helper()
	for i, v := range votes {
		if !strings.Contains(fmt.Sprint(v.Verdict, v.Err), want[i]) {
			t.Errorf("vote %d is %+v, want %s", i, v, want[i])
		}
	}
}

var batchGuard = node.NewRestartGuard("lock", time.Hour)

func guardedOp(kind node.Kind, name string) *node.Op {
	o := op(kind, name, "holder of "+name)
	o.Guard, o.Lifetime = batchGuard, o.TTL
	return o
}

func acquireOf(name string) *node.Op { return guardedOp(node.Acquire, name) }
func releaseOf(name string) *node.Op { return guardedOp(node.Release, name) }

func TestConformance_Batches(t *testing.T) {
	mem := memnode.New("memnode", limit)
	mem.ClockRate(0)
	s, clock := redistest.StartStill(t, mem.Now())
	w := openWire(t, &redis.Options{Addr: s.Addr})
	rollback := releaseOf("x")
	rollback.Rollback = true
	sendAll(w, releaseOf("x"), rollback) // loads the scripts, as a replay would run operations twice
	nodetest.Batches(t, nodetest.Pair{
		A: openLane(t, s), B: mem, Now: mem.Now,
		Pass: func(d time.Duration) {
			mem.ClockStep(d)
			clock.Set(mem.Now())
			time.Sleep(min(d, 2*time.Millisecond)) // messages travel in real time
		},
		Forget: func() {
			s.DB.Set(t.Context(), "any", "", 0) // flushing an empty server leaves no trace
			s.DB.FlushAll(t.Context())
			mem.Wipe()
		},
	}, func(ops []*node.Op) []node.Vote { return sendAll(w, ops...) }, 2, 600)
}

func TestWireBatch_IsBoundedAndSurvivesNoScript(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	w := batchingWire(t, &redis.Options{Addr: s.Addr})
	ops := make([]*node.Op, 100)
	for i := range ops {
		ops[i] = acquireOf(fmt.Sprint(i))
	}
	before := s.Calls("eval")
	sendAll(w, ops...)
	if calls, locks := s.Calls("eval")-before, len(s.Keys("lock:*")); calls != 4 || locks != 100 {
		t.Errorf("%d script calls took %d locks, want 4 and 100", calls, locks)
	}
}

func TestWireBatch_WrongTypeFailsOneOperation(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	w := batchingWire(t, &redis.Options{Addr: s.Addr})
	s.DB.LPush(t.Context(), "lock:b", "x")
	s.DB.LPush(t.Context(), acquireOf("c").Keys[0].Copies, "x")
	s.DB.LPush(t.Context(), acquireOf("d").Keys[0].Queue, "x")
	votes := sendAll(w, acquireOf("a"), acquireOf("b"), acquireOf("c"), acquireOf("d"))
	wantVotes(t, votes, "granted", "WRONGTYPE", "WRONGTYPE", "granted")
	if !votes[1].Permanent || !votes[2].Permanent {
		t.Errorf("the errors are not permanent: %+v", votes)
	}
	wantVotes(t, sendAll(w, releaseOf("b"), releaseOf("d"), releaseOf("a")), "WRONGTYPE", "WRONGTYPE", "granted")
	if w.rejectedAt.Load() != nil {
		t.Error("a batch failed as a whole")
	}
}

func TestWireBatch_OutOfMemoryFailsOnlyAcquires(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	w := batchingWire(t, &redis.Options{Addr: s.Addr})
	sendAll(w, acquireOf("a"), acquireOf("c"))
	s.DB.ConfigSet(t.Context(), "maxmemory", "1")
	wantVotes(t, sendAll(w, releaseOf("a"), acquireOf("b"), releaseOf("c")), "granted", "OOM", "granted")
}

// The release of "ok1" is in a second batch, which the server runs before the first is sent again.
func TestWireBatch_ForbiddenKeyFailsOneOperation(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	s.ACL(t, "user on >p ~lock:ok* ~{*}:redlock:* +@all")
	w := batchingWire(t, &redis.Options{Addr: s.Addr, Username: "user", Password: "p"})
	sendAll(w, releaseOf("ok1")) // loads the script
	votes := sendAll(w, acquireOf("ok1"), acquireOf("forbidden"), releaseOf("ok1"), acquireOf("ok2"))
	wantVotes(t, votes, "granted", "NOPERM", "granted", "granted")
	if keys := s.Keys("lock:*"); len(keys) != 1 || keys[0] != "lock:ok2" {
		t.Errorf("the locks are %q, want only lock:ok2", keys)
	}
}

// The server lacks the script of the rollback, so it first refuses the acquire behind it.
func TestWire_ResentAcquireRemovesItsTicket(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	w := batchingWire(t, &redis.Options{Addr: s.Addr})
	sendAll(w, acquireOf("a"))
	rollback, next := releaseOf("a"), op(node.Acquire, "a", "next")
	rollback.Rollback, next.Ticket = true, &node.Ticket{Waiter: "next", Channel: "c", New: true}
	wantVotes(t, sendAll(w, rollback, next), "granted", "granted")
	if queues := s.Keys("*:line"); len(queues) > 0 {
		t.Errorf("a ticket is left in %q", queues)
	}
}

func TestWireBatch_NotSentToCluster(t *testing.T) {
	servers, _ := redistest.StartCluster(t, 1)
	w := batchingWire(t, &redis.Options{Addr: servers[0].Addr})
	wantVotes(t, sendAll(w, acquireOf("a"), acquireOf("b")), "granted", "granted")
	if w.rejectedAt.Load() != nil {
		t.Error("a batch was sent and rejected")
	}
}

func TestWireBatch_MalformedReplyGrantsNothing(t *testing.T) {
	for _, reply := range []string{":1", "*1\r\n:1", "*3\r\n:1\r\n:1\r\n:1", "*2\r\n:1\r\n:0"} {
		synctest.Test(t, func(t *testing.T) {
			w, server := pipe(t)
			defer w.close()
			go func() { _, _ = io.Copy(io.Discard, server) }()
			time.AfterFunc(time.Millisecond, func() { _, _ = io.WriteString(server, reply+"\r\n") })
			wantVotes(t, sendAll(w, acquireOf("a"), acquireOf("b")), "unexpected reply", "unexpected reply")
		})
	}
}
