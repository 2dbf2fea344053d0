package redisnode

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// nameOn returns a name whose lock is on this master of the cluster.
func nameOn(t *testing.T, cluster *redis.ClusterClient, s *redistest.Server) string {
	t.Helper()
	for i := 0; ; i++ {
		name := fmt.Sprint(i)
		master, err := cluster.MasterForKey(t.Context(), "lock:"+name)
		if err != nil {
			t.Fatal(err)
		}
		if master.Options().Addr == s.Addr {
			return name
		}
	}
}

func TestAFrozenMasterOfAClusterKeepsOnlyItsOwnCallsWaiting(t *testing.T) {
	servers, cluster := redistest.StartCluster(t, 2)
	well, ill := nameOn(t, cluster, servers[0]), nameOn(t, cluster, servers[1])
	n := serve(t, Wrap("cluster", cluster, limit))
	late, a := newAnswers(), newAnswers()
	servers[1].Freeze()
	defer servers[1].Thaw()
	for range 3 {
		n.Put(call(late, node.Acquire, ill, "a"))
		n.Put(call(a, node.Acquire, well, "a"))
		n.Put(call(a, node.Release, well, "a"))
		for range 2 {
			if v := a.next(t); v.Verdict != node.Granted {
				t.Fatalf("%+v", v)
			}
		}
	}
	if len(late.each) > 0 {
		t.Error("the frozen master has answered, or nobody waited for it")
	}
	servers[1].Thaw()
	late.next(t)
	redistest.Eventually(t, "it votes again", func() bool {
		n.Put(call(a, node.Verify, ill, "a"))
		return a.next(t).Err == nil
	})
}

func TestACallOverAUsersClientIsGivenUpAfterTheLimit(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	user := redis.NewClient(&redis.Options{Addr: s.Addr, ReadTimeout: -1, ContextTimeoutEnabled: true}) // it would wait for ever
	t.Cleanup(func() { _ = user.Close() })
	n := serve(t, Wrap("user", user, short))
	s.Freeze()
	defer s.Thaw()
	a := newAnswers()
	n.Put(call(a, node.Acquire, "x", "a"))
	if v := a.next(t); v.Delivery != node.InDoubt || !errors.Is(v.Err, errNoAnswer) {
		t.Errorf("%+v", v)
	}
}

// In a cluster, PUBLISH counts only the listeners at this master. So 0 does not mean that nobody has heard the message.
func TestOnlyOneWaiterIsCalledInACluster(t *testing.T) {
	clustered, _ := redistest.StartCluster(t, 1)
	for s, want := range map[*redistest.Server]int{clustered[0]: 1, redistest.Start(t, 1)[0]: 3} {
		n := openLane(t, s)
		a := newAnswers()
		n.Put(call(a, node.Acquire, "x", "a"))
		a.next(t)
		for _, waiter := range []string{"b", "c", "d"} {
			join := call(a, node.Enqueue, "x", waiter)
			join.Op.Ticket = &node.Ticket{Waiter: waiter, Channel: "lock:redlock:calls:" + waiter}
			n.Put(join)
			a.next(t)
		}
		n.Put(call(a, node.Release, "x", "a"))
		if v := a.next(t); v.Verdict != node.Granted {
			t.Errorf("%+v", v)
		}
		if called := s.Calls("publish"); called != want {
			t.Errorf("%d waiters were called, want %d", called, want)
		}
	}
}

// lossyConn loses the reply to INCR.
type lossyConn struct {
	net.Conn
	lose bool
}

func (c *lossyConn) Write(p []byte) (int, error) {
	c.lose = bytes.Contains(p, []byte("INCR"))
	return c.Conn.Write(p)
}

func (c *lossyConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.lose {
		return 0, io.EOF
	}
	return n, err
}

// A silent retry would hide that the first command is in doubt. This sets the minimum version of go-redis.
func TestPipeline_ClusterClientDoesNotRetry(t *testing.T) {
	servers, _ := redistest.StartCluster(t, 1)
	client := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: []string{servers[0].Addr},
		Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			return &lossyConn{Conn: conn}, err
		},
	})
	defer client.Close()
	p, err := serve(t, Wrap("cluster", client, limit)).pipeline(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(p.Send("INCR", "runs"), p.Flush())
	if runs := servers[0].DB.Get(t.Context(), "runs").Val(); runs != "1" || err == nil {
		t.Errorf("ran %s times with error %v, want once with an error", runs, err)
	}
}
