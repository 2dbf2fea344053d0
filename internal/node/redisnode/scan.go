package redisnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/timeouts"
)

// scanCount is the number of keys that one SCAN examines. The server runs no lock command meanwhile.
const scanCount = 250

var (
	errHiddenCluster = errors.New("the client hides the shards of its cluster: pass or embed the *redis.ClusterClient")

	globEscaper = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`)
)

// Scan implements [node.Scanner]. It opens a separate connection, on which the node timeout applies to each page. A
// node from [ServerRegistry.Wrap] uses the wrapped client and its timeouts.
func (n *Node) Scan(ctx context.Context, substring string, keep func(key string) bool) ([]string, error) {
	s := &keyScan{match: "*" + globEscaper.Replace(substring) + "*", keep: keep}
	var err error
	switch client := n.client.(type) {
	case nil:
		err = n.scanNewConn(ctx, s)
	case clusterClient:
		err = forEachShard(ctx, client, func(shard *redis.Client) error { return s.run(ctx, shard) })
	default:
		// A cluster would route each SCAN to an arbitrary shard, and the result would be silently incomplete.
		if strings.Contains(client.Info(ctx, "cluster").Val(), "cluster_enabled:1") {
			return nil, errHiddenCluster
		}
		err = s.run(ctx, client)
	}
	if redis.HasErrorPrefix(err, "NOPERM") && strings.Contains(err.Error(), "'scan'") {
		err = fmt.Errorf("%w: listing needs the ACL permission +scan", err)
	}
	return s.keys, n.queue.exportError(err)
}

// scanNewConn runs s on a new connection. It never reconnects, as a cursor is meaningless after a restart or failover.
func (n *Node) scanNewConn(ctx context.Context, s *keyScan) error {
	if !n.addBackground() {
		return errClosed
	}
	defer n.background.Done()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	d := newDialer(n.opt, n.queue.timeout)
	dialTimeout := time.AfterFunc(timeouts.ScanDial.Of(n.queue.timeout), cancel) // a deadline on ctx would also end the connection
	conn, err := n.openSession(ctx, d)
	if timedOut := !dialTimeout.Stop(); timedOut && err != nil {
		return d.stallError()
	}
	if err != nil {
		return err
	}
	login := func(ctx context.Context) error { return conn.client.Scan(ctx, 0, s.match, 1).Err() } // PING may be denied
	if err := n.handshake(ctx, conn, login); err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if err := s.run(ctx, conn.client); err != nil {
		return err
	}
	// SCAN succeeds on a shard, which has only some of the locks. The node may not have logged in yet to detect that.
	if replies, _ := n.registry.probeSamples(ctx, conn.client.Pipeline()); slices.ContainsFunc(replies, isMoved) {
		return fmt.Errorf("its list is incomplete: %w", ErrShard)
	}
	return nil
}

// keyScan collects the matching keys of one server, or of all shards of a cluster.
type keyScan struct {
	match string
	keep  func(key string) bool

	mu   sync.Mutex
	keys []string
}

// run scans one server to the end. It is safe for concurrent use.
func (s *keyScan) run(ctx context.Context, server redis.Cmdable) error {
	for cursor := uint64(0); ; {
		page, next, err := server.Scan(ctx, cursor, s.match, scanCount).Result()
		if err != nil {
			return err
		}
		page = slices.DeleteFunc(page, func(key string) bool { return !s.keep(key) })
		s.mu.Lock()
		s.keys = append(s.keys, page...)
		s.mu.Unlock()
		if cursor = next; cursor == 0 {
			return nil
		}
	}
}
