package redisnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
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

// ErrSameServer is wrapped by the error of a node whose server already votes through another node.
var ErrSameServer = errors.New("use a separate one for each master")

// IsRunID reports whether id identifies a server process. Some managed services report the placeholder 0 instead.
func IsRunID(id string) bool { return strings.Trim(id, "0") != "" }

// ServerRegistry tracks which server is behind each node of a client, to keep a server with two addresses from voting
// twice. The zero value is ready to use. It is safe for concurrent use once its fields are set.
type ServerRegistry struct {
	Guard  *node.RestartGuard // the client's restart guard; may be nil
	Prefix string             // the client's key prefix

	// OnUnguarded, if set, is called when a login finds that Guard is on but cannot work. It must not block.
	OnUnguarded func(n *Node, reason error)

	unguarded atomic.Pointer[node.RestartGuard] // replaces the guard of every operation; see FoundSlots

	mu     sync.Mutex
	owners map[string]*Node // by run_id; a cluster has one for each shard
}

// identify is the last step of a login. It registers the server's run_id, detects its slot mode and checks whether it
// may have lost locks. Without permission to read the run_id, the record is empty and duplicate servers go undetected.
func (r *ServerRegistry) identify(ctx context.Context, conn *redis.Conn, n *Node) (node.Record, error) {
	guard := r.activeGuard()
	check := &node.Op{Kind: node.Check, Guard: guard, Floor: time.Now().UnixMicro()}
	p := conn.Pipeline()
	checked := p.Do(ctx, new(script.Writer).Command(check, true)...)
	crossed := probeKeys(ctx, p, node.RecordKey(r.Prefix), r.sampleKey(0), r.sampleKey(1))
	_, _ = p.Exec(ctx) // each command has its own error
	reply, err := checked.Result()
	if replied, permanent := classifyError(err); err != nil && (!replied || !permanent || redis.IsAuthError(err)) {
		return "", err
	}
	if err := r.detectSlots(ctx, conn, n, crossed.Err()); err != nil {
		return "", err
	}
	if m := script.Decode(check, reply).Restart; m != nil && m.Record != "" {
		if !IsRunID(m.Record.RunID()) { // the guard still notices when the record is lost
			r.reportUnguarded(n, errNoRunID)
			return m.Record, nil
		}
		return m.Record, r.register(m.Record.RunID(), n)
	}
	if err == nil && guard.Enabled() { // an error would recur in every acquire, which reports it
		return "", r.reportMissingID(ctx, conn, n)
	}
	return "", nil
}

// activeGuard returns the guard that operations use, which may be disabled.
func (r *ServerRegistry) activeGuard() *node.RestartGuard {
	return cmp.Or(r.unguarded.Load(), r.Guard, &node.RestartGuard{})
}

// reportMissingID finds out why a script could not identify the server. It fails only if the connection does.
func (r *ServerRegistry) reportMissingID(ctx context.Context, conn *redis.Conn, n *Node) error {
	switch err := conn.Info(ctx, "server").Err(); {
	case redis.HasErrorPrefix(err, "NOPERM"):
		r.reportUnguarded(n, errInfoDenied)
	case err == nil || isServerError(err):
		r.reportUnguarded(n, errNoRunID)
	default:
		return err
	}
	return nil
}

func (r *ServerRegistry) reportUnguarded(n *Node, reason error) {
	if r.OnUnguarded != nil && r.Guard.Enabled() {
		r.OnUnguarded(n, reason)
	}
}

// registerShard registers a server behind a wrapped client, given its reply to INFO. Two nodes that share a shard are
// the same cluster.
func (r *ServerRegistry) registerShard(info string, n *Node) error {
	if id := script.ParseInfo(info)["run_id"]; IsRunID(id) {
		return r.register(id, n)
	}
	return nil
}

// register records id as a run_id of n. It fails if another node has the same one.
func (r *ServerRegistry) register(id string, n *Node) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if other := r.owners[id]; other != nil && other != n {
		problem := fmt.Sprintf("%v and %v are the same server or cluster, so only one of them votes", n, other)
		return fmt.Errorf("%w: %w", configError(problem), ErrSameServer) // go-redis unwraps a single error
	}
	if r.owners == nil {
		r.owners = map[string]*Node{}
	}
	if n.client == nil { // its previous server may now be behind another node
		maps.DeleteFunc(r.owners, func(_ string, owner *Node) bool { return owner == n })
	}
	r.owners[id] = n
	return nil
}
