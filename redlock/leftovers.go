package redlock

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

// minorityLocks yields the long locks that only a minority of the masters has indexed, sorted by name, or one error.
// The indexes list exactly what a restarted master copies, and reading them needs neither +scan nor a pass over the
// database. A master has no index unless indexed says so.
func (c *Client) minorityLocks(ctx context.Context, indexed []bool) iter.Seq2[LockInfo, error] {
	return func(yield func(LockInfo, error) bool) {
		refs, err := c.minorityRefs(ctx, indexed)
		if err != nil {
			yield(LockInfo{}, err)
			return
		}
		l, skipped := &listing{client: c}, make([]error, len(indexed))
		for batch := range slices.Chunk(refs, listBatch) {
			locks, err := l.inspect(ctx, batch, skipped)
			if err = cmp.Or(err, l.outage); err != nil {
				yield(LockInfo{}, err)
				return
			}
			for _, lock := range locks {
				if !yield(lock, nil) {
					return
				}
			}
		}
	}
}

func (c *Client) minorityRefs(ctx context.Context, indexed []bool) (refs []node.LockRef, err error) {
	foundOn := map[node.Entry][]bool{}
	for i, n := range c.engine.Nodes() {
		if !indexed[i] {
			continue
		}
		entries, err := c.engine.LongLocks(ctx, i)
		if err != nil {
			return nil, fmt.Errorf("%v: %w", n, err)
		}
		for _, e := range entries {
			e.Remaining = 0 // it differs from master to master
			if foundOn[e] == nil {
				foundOn[e] = make([]bool, len(indexed))
			}
			foundOn[e][i] = true
		}
	}
	for e, masters := range foundOn {
		if ref, ok := node.ParseKey(c.config.prefix, e.Key); ok && !quorum.HasMajority(masters) {
			refs = append(refs, ref)
		}
	}
	return sortedRefs(refs), nil
}
