package main

import (
	"context"
	"fmt"

	"github.com/redquorum/locks/internal/quorum"
	"github.com/redquorum/locks/redlock"
)

// inspectMasters returns the health of the masters as clients with the restart guard find it. An inspector has no guard
// itself, so the error of its Health ignores quarantines.
func inspectMasters(ctx context.Context, inspector *redlock.Client) ([]redlock.NodeHealth, error) {
	nodes, err := inspector.Health(ctx)
	if err == nil && !quorum.Majority(nodes, func(h redlock.NodeHealth) bool { return h.Votes() }) {
		err = fmt.Errorf("%w: too few masters vote until a quarantine ends", redlock.ErrNoQuorum)
	}
	return nodes, err
}
