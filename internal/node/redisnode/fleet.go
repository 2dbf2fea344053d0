package redisnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/script"
)

// Reasons why the restart guard cannot work.
var (
	ErrSlots      = errors.New("a master is or may be a cluster, where all keys of a script must be in one hash slot")
	errInfoDenied = errors.New("this client has no right to use INFO")
	errNoRunID    = errors.New("the server does not report a run_id in INFO, so its restarts cannot be detected")
)

// ServerRegistry knows which server is behind each node of a client. So it notices if two nodes are the same server, whose vote
// would count twice. The zero value is ready to use.
type ServerRegistry struct {
	Guard  *node.RestartGuard // of the client; may be nil
	Prefix string             // of the client's keys

	// OnUnguarded, if set, is called when a login finds that Guard is on but cannot work. It must not block.
	OnUnguarded func(n *Node, reason error)

	unguarded atomic.Pointer[node.RestartGuard] // replaces the guard of every operation; see FoundSlots

	mu      sync.Mutex
	servers map[*Node]string // their run_ids, the ids of the servers' processes
}

// greet ends the handshake of each connection for operations. The server says who it is, and checks whether it
// remembers all its locks. If the client has no right to ask, nobody checks whether two nodes are this server.
func (f *ServerRegistry) greet(ctx context.Context, conn *redis.Conn, n *Node) error {
	guard := cmp.Or(f.unguarded.Load(), f.Guard, &node.RestartGuard{})
	check := &node.Op{Kind: node.Check, Guard: guard, Floor: time.Now().UnixMicro()}
	p := conn.Pipeline()
	checked := p.Do(ctx, new(script.Writer).Command(check, true)...)
	crossed := probeKeys(ctx, p, node.RecordKey(f.Prefix), f.sampleKey(0), f.sampleKey(1))
	_, _ = p.Exec(ctx) // each command has its own error
	reply, err := checked.Result()
	if answered, permanent := fromServer(err); err != nil && (!answered || !permanent || redis.IsAuthError(err)) {
		return err
	}
	if err := f.detectSlots(ctx, conn, n, crossed.Err()); err != nil {
		return err
	}
	if m := script.Decode(check, reply).Restart; m != nil && m.Record != "" {
		id, _, _ := strings.Cut(string(m.Record), " ")
		if err := f.enter(id, n); err != nil {
			return err
		}
		check.Guard.Connected(m)
	} else if err == nil && guard.Enabled() { // an error would recur in every acquire, which reports it
		return f.reportMissingID(ctx, conn, n)
	}
	return nil
}

// reportMissingID finds out why a script could not identify the server. It fails only if the connection does.
func (f *ServerRegistry) reportMissingID(ctx context.Context, conn *redis.Conn, n *Node) error {
	switch err := conn.Info(ctx, "server").Err(); {
	case redis.HasErrorPrefix(err, "NOPERM"):
		f.reportUnguarded(n, errInfoDenied)
	case err == nil || isAnswer(err):
		f.reportUnguarded(n, errNoRunID)
	default:
		return err
	}
	return nil
}

func (f *ServerRegistry) reportUnguarded(n *Node, reason error) {
	if f.OnUnguarded != nil && f.Guard.Enabled() {
		f.OnUnguarded(n, reason)
	}
}

// enter notes that node n is the server with this id. It fails if another node is the same server.
func (f *ServerRegistry) enter(id string, n *Node) error {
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
