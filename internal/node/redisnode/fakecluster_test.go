package redisnode

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	redigo "github.com/gomodule/redigo/redis"
	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/await"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/script"
)

const (
	oldShard, newShard = "192.0.2.1:1", "192.0.2.2:1" // go-redis would rewrite a loopback host
	noOwner            = "nobody"                     // the map has many masters, but omits the slots in use

	// What a shard does with a script. Only the last two run it.
	replyMoved    = "-MOVED 1 " + newShard
	replyAsk      = "-ASK 1 " + newShard
	replyTryAgain = "-TRYAGAIN Multiple keys request during rehashing of slot"
	replyRemoved  = "-CLUSTERDOWN Hash slot not served"
	replyGranted  = ":1"
	replyLost     = "the connection is closed instead"

	fakeTimeout = 500 * time.Millisecond
	moment      = 10 * time.Millisecond
)

// fakeCluster is two scripted shards in virtual time. Use update to change it.
type fakeCluster struct {
	servedNode

	mu             sync.Mutex
	owner          string // of all slots, according to the map; "" for an empty map
	refusing, hung string // a shard, or ""
	react          func(shard string, kind node.Kind) (delay time.Duration, reply string)
	dialDelay      time.Duration
	loadDelay      time.Duration // of the map
	ran            []node.Kind
	loads          int               // of the map
	conns          map[string]int    // that are open, by shard
	clusterReplies map[string]string // by subcommand, if the client has no ClusterSlots function
}

// A transport returns a node for a cluster.
type transport func(*redis.ClusterOptions) *Node

func dedicated(opt *redis.ClusterOptions) *Node {
	return new(ServerRegistry).OpenCluster("cluster", opt, fakeTimeout)
}

func wrapped(opt *redis.ClusterOptions) *Node {
	n := wrap("cluster", redis.NewClusterClient(opt), fakeTimeout)
	n.Own(n.client)
	return n
}

var transports = map[string]transport{"dedicated": dedicated, "wrapped": wrapped}

// runFakeCluster runs a subtest with a node that is connected to the old shard.
func runFakeCluster(t *testing.T, name string, open transport, test func(t *testing.T, f *fakeCluster)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			t.Cleanup(func() { time.Sleep(time.Hour) }) // for the goroutines of go-redis
			f := &fakeCluster{owner: oldShard, conns: map[string]int{}}
			f.react = func(string, node.Kind) (time.Duration, string) { return 0, replyGranted }
			f.servedNode = serve(t, open(f.options()))
			if err := verify(f); err != nil {
				t.Fatal(err)
			}
			test(t, f)
		})
	})
}

func (f *fakeCluster) options() *redis.ClusterOptions {
	return &redis.ClusterOptions{
		Dialer: f.dial, ClusterSlots: f.loadSlots, ClusterStateReloadInterval: time.Hour, ReadTimeout: fakeTimeout, Protocol: 2,
	}
}

func (f *fakeCluster) update(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

func (f *fakeCluster) setReaction(react func(shard string, kind node.Kind) (time.Duration, string)) {
	f.update(func() { f.react = react })
}

// learnOfOwner gives the client a map that names the shard.
func (f *fakeCluster) learnOfOwner(shard string) {
	f.update(func() { f.owner = shard })
	cluster, _ := f.client.(clusterClient)
	_, _ = reloadMasters(context.Background(), cluster)
}

// wantRan checks which acquires and releases have run, once nothing is in flight.
func (f *fakeCluster) wantRan(t *testing.T, want ...node.Kind) {
	t.Helper()
	time.Sleep(10 * fakeTimeout)
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.Equal(f.ran, want) {
		t.Errorf("the shards have run %v, want %v", f.ran, want)
	}
}

func (f *fakeCluster) loadSlots(context.Context) ([]redis.ClusterSlot, error) {
	var delay time.Duration
	f.update(func() { delay = f.loadDelay })
	time.Sleep(delay)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.loads++
	if f.owner == "" {
		return nil, nil
	}
	if f.owner == noOwner {
		return incompleteMap(), nil
	}
	return []redis.ClusterSlot{{End: hashSlots - 1, Nodes: []redis.ClusterNode{{Addr: f.owner}}}}, nil
}

// incompleteMap gives one slot each to the new shard and many others. For the remaining slots, go-redis picks one of these
// n masters, which misleads destination once in n⁸ calls.
func incompleteMap() []redis.ClusterSlot {
	slots := []redis.ClusterSlot{{Nodes: []redis.ClusterNode{{Addr: newShard}}}}
	for i := 1; i < 16; i++ {
		slots = append(slots, redis.ClusterSlot{Start: i, End: i, Nodes: []redis.ClusterNode{{Addr: fmt.Sprint("192.0.2.3:", i)}}})
	}
	return slots
}

func (f *fakeCluster) dial(ctx context.Context, _, shard string) (net.Conn, error) {
	var delay time.Duration
	f.update(func() { delay = f.dialDelay })
	if !await.Sleep(delay, ctx.Done(), nil) {
		return nil, ctx.Err()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if shard == f.refusing {
		return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	}
	f.conns[shard]++
	near, far := net.Pipe()
	time.AfterFunc(time.Hour/2, func() { _ = far.Close() }) // go-redis may leave a failed login open
	commands := make(chan []string, maxInflight)
	go func() {
		defer f.update(func() { f.conns[shard]-- })
		defer close(commands)
		in := redigo.NewConn(far, 0, 0)
		for words, err := redigo.Strings(in.Receive()); err == nil; words, err = redigo.Strings(in.Receive()) {
			commands <- words
		}
	}()
	go func() {
		for words := range commands {
			if reply := f.execute(shard, words); reply == replyLost {
				time.Sleep(moment) // unlike a socket, a closed pipe would reject the read deadline that the client is setting
				_ = far.Close()
			} else if reply != "" {
				_, _ = io.WriteString(far, reply+"\r\n")
			}
		}
	}()
	return near, nil
}

// execute returns the reply to a command, or "" if the shard hangs.
func (f *fakeCluster) execute(shard string, words []string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch name := strings.ToLower(words[0]); {
	case shard == f.hung:
		return ""
	case name == "ping", name == "asking":
		return "+PONG"
	case name == "command":
		return "*0"
	case name == "cluster" && f.clusterReplies != nil:
		return f.clusterReplies[words[1]]
	case !strings.HasPrefix(name, "eval"):
		return "-ERR unknown command"
	}
	kind := kindOf(words)
	delay, reply := f.react(shard, kind)
	f.mu.Unlock()
	time.Sleep(delay)
	f.mu.Lock()
	if kind != 0 && reply[0] != '-' {
		f.ran = append(f.ran, kind)
	}
	return reply
}

// kindOf returns Acquire or Release for a command that has their length, and otherwise 0.
func kindOf(words []string) node.Kind {
	for _, kind := range []node.Kind{node.Acquire, node.Release} {
		if len(new(script.Command).Set(true, op(kind, "x", "a")).Words()) == len(words) {
			return kind
		}
	}
	return 0
}
