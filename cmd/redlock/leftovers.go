package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
	"github.com/redquorum/locks/redlock"
)

// maxLeftovers is the number of leftover locks after which doctor stops searching.
const maxLeftovers = 10

// diagnoseLeftovers returns a warning for each long lock that only a minority of the masters has, such as one that was
// released while a master was down, and has returned from that master's file.
func (c *clientConfig) diagnoseLeftovers(
	ctx context.Context, client *redlock.Client, nodes []redlock.NodeHealth,
) (all []finding, err error) {
	names, err := c.minorityNames(ctx, nodes)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		locks, err := inspectLocks(ctx, client, name)
		if err != nil {
			return all, err
		}
		for _, h := range heldLocks(locks) {
			if c.isLeftover(h.lock.Nodes, h.ID) {
				all = append(all, leftoverFinding(h))
			}
		}
		if len(all) >= maxLeftovers {
			break
		}
	}
	return all, nil
}

func leftoverFinding(h heldLock) finding {
	return finding{
		problem:     fmt.Sprintf("the long lock %q is on only %d of %d masters", h.lock.Name, h.Nodes, len(h.lock.Nodes)),
		consequence: "Masters that are restarted or added copy it, and it can then block the name until it expires.",
		advice: fmt.Sprintf("Once its holder has finished, clear it: redlock release --holder %s -- %s",
			shellQuote(h.ID), shellQuote(h.lock.Name)),
	}
}

// minorityNames returns the sorted names of the long locks that only a minority of the masters has indexed. The indexes
// list exactly what a restarted master copies, and reading them needs neither +scan nor a pass over the database.
func (c *clientConfig) minorityNames(ctx context.Context, nodes []redlock.NodeHealth) ([]string, error) {
	if len(nodes) == 1 {
		return nil, nil
	}
	indexes := make([]map[node.Entry]bool, len(nodes))
	for i := range nodes {
		if !supportsGuard(nodes[i]) {
			continue
		}
		var err error
		if indexes[i], err = c.readIndex(ctx, i); err != nil {
			return nil, fmt.Errorf("%s: %w", nodes[i].Node, err)
		}
	}
	names := map[string]bool{}
	for _, index := range indexes {
		for entry := range index {
			ref, ok := node.ParseKey(c.Prefix, entry.Key)
			if ok && !quorum.Majority(indexes, func(other map[node.Entry]bool) bool { return other[entry] }) {
				names[ref.Name] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(names)), nil
}

// readIndex returns the entries in a master's index of long locks, whose format is described in long/index.lua.
func (c *clientConfig) readIndex(ctx context.Context, master int) (map[node.Entry]bool, error) {
	client := c.masters[master].NewClient(c.NodeTimeout)
	defer func() { _ = client.Close() }()
	members, err := client.ZRange(ctx, node.NewRestartGuard(c.Prefix, 0, 0).Index, 0, -1).Result()
	entries := map[node.Entry]bool{}
	for _, member := range members {
		_, member, _ = strings.Cut(member, " ") // ORIGIN LENGTH KEYHOLD
		length, rest, _ := strings.Cut(member, " ")
		if n, err := strconv.Atoi(length); err == nil && n >= 0 && n <= len(rest) {
			entries[node.Entry{Key: rest[:n], Hold: rest[n:]}] = true
		}
	}
	return entries, err
}

// isLeftover reports whether a holder has over MaxTTL left somewhere, but cannot have a majority.
func (c *clientConfig) isLeftover(nodes []redlock.NodeStatus, id string) bool {
	long := false
	mayHold := quorum.Majority(nodes, func(n redlock.NodeStatus) bool {
		i := slices.IndexFunc(n.Holders, func(h redlock.Holder) bool { return h.ID == id })
		long = long || i >= 0 && n.Holders[i].TTL > c.MaxTTL
		return i >= 0 || n.Err != nil
	})
	return long && !mayHold
}
