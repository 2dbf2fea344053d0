package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/redquorum/locks/internal/quorum"
	"github.com/redquorum/locks/redlock"
)

// maxLeftovers is the number of leftover locks that doctor names.
const maxLeftovers = 10

// diagnoseLeftovers returns a warning for each long lock that only a minority of the masters has. It finds none if it
// may not scan the masters, or runs out of time.
func (c *clientConfig) diagnoseLeftovers(ctx context.Context, client *redlock.Client) (all []finding) {
	ctx, cancel := context.WithTimeout(ctx, max(scanTimeout, c.NodeTimeout))
	defer cancel()
	locks, _ := client.List(ctx, "")
	for _, l := range locks {
		for _, h := range l.Holders {
			if len(all) < maxLeftovers && c.isLeftover(l.Nodes, h.ID) {
				all = append(all, finding{
					problem:     fmt.Sprintf("the long lock %q is on only %d of %d masters", l.Name, h.Nodes, len(l.Nodes)),
					consequence: "Masters that are restarted or added copy it, and it can then block the name until it expires.",
					advice:      fmt.Sprintf("Clear it first: redlock release --holder %s -- %s", h.ID, shellQuote(escape(l.Name))),
				})
			}
		}
	}
	return all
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
