package memnode

import (
	"context"
	"errors"
	"slices"
	"strings"
)

var errFrozen = errors.New("no answer")

// Scan implements [node.Scanner]. It never blocks: it ignores [Master.Delay], and fails immediately on a frozen master.
func (n *Node) Scan(_ context.Context, substring string, keep func(key string) bool) ([]string, error) {
	n.mu.Lock()
	frozen, err := n.frozen, n.unreachable()
	n.mu.Unlock()
	if err != nil {
		return nil, err
	}
	if frozen {
		return nil, errFrozen
	}
	return slices.DeleteFunc(n.Keys(), func(key string) bool {
		return !strings.Contains(key, substring) || !keep(key)
	}), nil
}
