package doctor

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/redlock"
)

const (
	// scanTimeout bounds the search, which scans whole databases.
	scanTimeout = 2 * time.Second
	// maxNamespaces is the number of namespaces that the note names.
	maxNamespaces = 10
)

// namespaceNote is a format string that takes the list of namespaces.
const namespaceNote = `note: these masters have also been used with %s
  Clients exclude each other only if they use the same database and key prefix.
  If those clients should share locks with this one, give them all the same settings.
`

// printNamespaces prints a note if the masters have restart records in another database or for another key prefix. It
// skips what it may not read, and clusters, which have no such records.
func (o *options) printNamespaces(ctx context.Context, out io.Writer, nodes []redlock.NodeHealth) {
	ctx, cancel := context.WithTimeout(ctx, max(scanTimeout, o.NodeTimeout))
	defer cancel()
	found := make([][]string, len(o.Endpoints))
	var searches sync.WaitGroup
	for i, m := range o.Endpoints {
		if nodes[i].Err == nil && m.Cluster == nil {
			searches.Go(func() { found[i] = o.otherNamespaces(ctx, m) })
		}
	}
	searches.Wait()
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(found...))))
	if len(all) > maxNamespaces {
		all = append(all[:maxNamespaces], fmt.Sprintf("and %d more", len(all)-maxNamespaces))
	}
	if len(all) > 0 {
		fmt.Fprintf(out, namespaceNote, strings.Join(all, ", "))
	}
	if ctx.Err() != nil {
		fmt.Fprintln(out, "note: the search for other databases and key prefixes ran out of time, so it may have missed some")
	}
}

// otherNamespaces describes the restart records on m, except the one that o selects.
func (o *options) otherNamespaces(ctx context.Context, m env.Master) (found []string) {
	client, _ := m.NewClient(o.NodeTimeout).(*redis.Client) // as m is no cluster
	defer func() { _ = client.Close() }()
	defer context.AfterFunc(ctx, func() { _ = client.Close() })() // go-redis does not interrupt a read
	conn := client.Conn()
	defer func() { _ = conn.Close() }()
	for _, name := range slices.Sorted(maps.Keys(conn.InfoMap(ctx, "keyspace").Val()["Keyspace"])) {
		db, err := strconv.Atoi(strings.TrimPrefix(name, "db"))
		if err != nil || conn.Select(ctx, db).Err() != nil {
			continue
		}
		for keys := conn.Scan(ctx, 0, node.RecordPattern, 1000).Iterator(); keys.Next(ctx); {
			prefix, ok := node.ParseRecordKey(keys.Val())
			if ok && (db != m.DB() || keys.Val() != node.RecordKey(o.Prefix)) {
				found = append(found, fmt.Sprintf("%s in database %d", describePrefix(prefix), db))
			}
		}
	}
	return found
}

func describePrefix(prefix string) string {
	if node.RecordKey(prefix) == node.RecordKey("") { // they share a record
		return fmt.Sprintf("prefix %q or no prefix", prefix)
	}
	return fmt.Sprintf("prefix %.80q", prefix)
}
