package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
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

// namespaces are the other databases and key prefixes for which the masters have restart records.
type namespaces struct {
	found    []string
	timedOut bool
}

func noteNamespaces(s *survey) (all []finding) {
	names := s.namespaces.found
	if len(names) > maxNamespaces {
		names = append(slices.Clip(names[:maxNamespaces]), fmt.Sprintf("and %d more", len(names)-maxNamespaces))
	}
	const consequence = "Clients exclude each other only if they use the same database and key prefix."
	if len(names) > 0 {
		all = append(all, finding{
			problem:     "these masters have also been used with " + strings.Join(names, ", "),
			consequence: consequence,
			advice:      "If those clients should share locks with this one, give them all the same settings.",
		})
	}
	if s.namespaces.timedOut {
		all = append(all, finding{
			problem:     "the search for other databases and key prefixes ran out of time, so it may have missed some",
			consequence: consequence,
			advice:      "To search for longer, raise --node-timeout.",
		})
	}
	return all
}

// findNamespaces skips what it may not read, and clusters, which have no restart records.
func findNamespaces(ctx context.Context, config *cli.Config, nodes []redlock.NodeHealth) namespaces {
	ctx, cancel := context.WithTimeout(ctx, max(scanTimeout, config.NodeTimeout))
	defer cancel()
	found := make([][]string, len(config.Endpoints))
	var searches sync.WaitGroup
	for i, m := range config.Endpoints {
		if nodes[i].Err == nil && m.Cluster == nil {
			searches.Go(func() { found[i] = otherNamespaces(ctx, config, m) })
		}
	}
	searches.Wait()
	return namespaces{slices.Compact(slices.Sorted(slices.Values(slices.Concat(found...)))), ctx.Err() != nil}
}

// otherNamespaces describes the restart records on m, except the one that config selects.
func otherNamespaces(ctx context.Context, config *cli.Config, m env.Master) (found []string) {
	client, _ := m.NewClient(config.NodeTimeout).(*redis.Client) // as m is no cluster
	defer func() { _ = client.Close() }()
	defer context.AfterFunc(ctx, func() { _ = client.Close() })() // go-redis does not interrupt a read
	conn := client.Conn()
	defer func() { _ = conn.Close() }()
	for _, name := range slices.Sorted(maps.Keys(conn.InfoMap(ctx, "keyspace").Val()["Keyspace"])) {
		db, err := strconv.Atoi(strings.TrimPrefix(name, "db"))
		if err != nil || conn.Select(ctx, db).Err() != nil {
			continue
		}
		for key := range conn.Scan(ctx, 0, node.RecordPattern, 1000).Iterator().Vals(ctx) {
			prefix, ok := node.ParseRecordKey(key)
			if ok && (db != m.DB() || key != node.RecordKey(config.Prefix)) {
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
