package quorum

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/redquorum/locks/internal/node"
)

// copyLongLocks copies the long locks of every other node that has replied to node dst, whose quarantine is unresolved.
// It returns false if it could not finish, or if another client is already copying. It skips a source that fails as
// long as the remaining informed nodes form a quorum.
func (e *Engine) copyLongLocks(states []*node.RestartState, dst int) bool {
	stored := true
	store := func(page *node.Page) bool {
		op := &node.Op{Kind: node.CopyLong, Guard: e.guard, Destination: states[dst].Record, Page: page}
		stored = e.callNode(dst, op).Verdict == node.Granted
		return stored
	}
	var sources []int
	for i, state := range states {
		if i != dst && state != nil && state.Indexed > 0 {
			sources = append(sources, i)
		}
	}
	if len(sources) > 0 && !store(&node.Page{}) {
		return false
	}
	remaining := restartStates{nodes: slices.Clone(states)}
	for _, src := range sources {
		if e.scanIndex(src, states[src].Record, store) == nil {
			continue
		}
		remaining.nodes[src] = nil
		if informed, _ := remaining.informedNodes(); !stored || informed < Size(len(states)) {
			return false
		}
	}
	return true
}

// LongLocks returns the entries in node i's index of long locks, which it reads in pages. An entry may be repeated.
func (e *Engine) LongLocks(ctx context.Context, i int) (entries []node.Entry, err error) {
	err = e.scanIndex(i, "", func(page *node.Page) bool {
		entries = append(entries, page.Entries...)
		return ctx.Err() == nil
	})
	return entries, err
}

var errScanEnded = errors.New("the scan of the long locks was interrupted")

// scanIndex calls visit for each non-empty page of node i's index until visit returns false. It returns nil if it has
// visited all of them. A node whose record changes may have lost entries, so that ends the scan.
func (e *Engine) scanIndex(i int, record node.Record, visit func(*node.Page) bool) error {
	for page := new(node.Page); ; {
		v := e.callNode(i, &node.Op{Kind: node.ListLong, Guard: e.guard, Page: page})
		state := v.Restart
		if state == nil || state.Record != record && record != "" { // it is empty without permission to use INFO
			return cmp.Or(v.Err, errScanEnded)
		}
		page = state.Page
		if len(page.Entries) > 0 && !visit(page) {
			return errScanEnded
		}
		if page.Next == 0 {
			return nil
		}
	}
}

// callNode sends an idempotent operation to node i and returns its vote. It retries an unknown vote.
func (e *Engine) callNode(i int, op *node.Op) (v node.Vote) {
	reply := make(voteChan, 1)
	for try := 0; try < maxTries && v.Verdict == node.Unknown; try++ {
		e.nodes[i].Put(&node.Call{Op: op, Node: i, To: reply})
		select {
		case v = <-reply:
		case <-e.drained:
			return v
		}
	}
	return v
}

// voteChan is a node.Receiver for one call at a time. It must be buffered.
type voteChan chan node.Vote

// Reply implements [node.Receiver].
func (ch voteChan) Reply(c *node.Call) {
	v, _ := c.Vote()
	ch <- v
}
