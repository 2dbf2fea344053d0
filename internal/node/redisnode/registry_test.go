package redisnode

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// movingNode is a node whose name resolves to different servers over time.
type movingNode struct {
	servedNode
	addr atomic.Pointer[string]
}

func openMoving(t *testing.T, r *ServerRegistry, s *redistest.Server) *movingNode {
	t.Helper()
	n := new(movingNode)
	n.addr.Store(&s.Addr)
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, *n.addr.Load())
	}
	n.servedNode = serve(t, r.Open(s.Addr, &redis.Options{Addr: s.Addr, Dialer: dial}, timeout))
	return n
}

func TestRegistry_FollowsAddresses(t *testing.T) {
	t.Parallel()
	servers, r := redistest.Start(t, 2), new(ServerRegistry)
	a, b := openMoving(t, r, servers[0]), openMoving(t, r, servers[0]) // b has an outdated address
	bothVote := func() bool { return errors.Join(verify(a), verify(b)) == nil }
	awaitReply(t, b)
	if err := verify(a); !errors.Is(err, ErrSameServer) {
		t.Fatalf("got %v, want the duplicate refused", err)
	}
	b.addr.Store(&servers[1].Addr)
	redistest.Eventually(t, "b has left a working connection to the server of a", bothVote)

	a.addr.Store(&servers[1].Addr)
	b.addr.Store(&servers[0].Addr)
	for _, s := range servers {
		s.DB.ClientKillByFilter(t.Context(), "TYPE", "normal")
	}
	redistest.Eventually(t, "both vote after a swap", bothVote)
}

func TestRegistry_OwnerMustConfirmItsServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(ServerRegistry)
		a, b := r.Wrap("a", nil, nodeTimeout), r.Wrap("b", nil, nodeTimeout)
		wantLogin := func(n *Node, want error) {
			t.Helper()
			if err := r.register("id", n, n.queue); !errors.Is(err, want) {
				t.Fatalf("%v: got %v, want %v", n, err, want)
			}
		}
		for range 3 { // a true duplicate never takes over
			wantLogin(a, nil)
			time.Sleep(time.Hour)
			wantLogin(b, ErrSameServer)
		}
		time.Sleep(4 * nodeTimeout) // a round in which a has voted may still be open
		wantLogin(b, ErrSameServer)
		time.Sleep(4 * nodeTimeout)
		wantLogin(b, nil)
		if !a.queue.mustLogIn.Load() {
			t.Error("a could vote on its old connection")
		}
		wantLogin(a, ErrSameServer)
	})
}
