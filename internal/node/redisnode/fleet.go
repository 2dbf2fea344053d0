package redisnode

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/script"
)

// Fleet knows which server is behind each node of a client. So it notices if two nodes are the same server, whose vote
// would count twice. The zero value is ready to use.
type Fleet struct {
	Guard *node.Guard    // of the client; may be nil
	Blind func(of *Node) // called for a node that does not say who it is, and so has no restart guard; may be nil

	mu      sync.Mutex
	servers map[*Node]string // their run_ids, the ids of the servers' processes
}

// greet ends the handshake of each connection for operations. The server says who it is, and checks whether it
// remembers all its locks. If the client has no right to ask, nobody checks whether two nodes are this server.
func (f *Fleet) greet(ctx context.Context, conn *redis.Conn, n *Node) error {
	check := &node.Op{Kind: node.Check, Guard: cmp.Or(f.Guard, &node.Guard{}), Floor: time.Now().UnixMicro()}
	reply, err := conn.Do(ctx, new(script.Writer).Command(check, true)...).Result()
	if answered, permanent := fromServer(err); err != nil && (!answered || !permanent || redis.IsAuthError(err)) {
		return err
	}
	if m := script.Decode(check, reply).Memory; m != nil && m.Record != "" {
		id, _, _ := strings.Cut(string(m.Record), " ")
		if err := f.enter(id, n); err != nil {
			return err
		}
		check.Guard.Connected(m)
	} else if f.Blind != nil {
		f.Blind(n)
	}
	return nil
}

// enter notes that node n is the server with this id. It fails if another node is the same server.
func (f *Fleet) enter(id string, n *Node) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for other, its := range f.servers {
		if its == id && other != n {
			return unfitError(fmt.Sprintf("%v and %v are the same server, so only one of them votes: use a separate server for each master", n, other))
		}
	}
	if f.servers == nil {
		f.servers = map[*Node]string{}
	}
	f.servers[n] = id
	return nil
}
