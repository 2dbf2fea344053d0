package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
	"github.com/redquorum/locks/redlock"
)

// survey is the health of the masters as the clients that use locks find it.
type survey struct {
	nodes   []redlock.NodeHealth
	err     error // of Health
	guarded bool  // the clients use the restart guard, according to the settings or to the masters
	unused  bool  // the guard is requested for a single master, on which no client has used it
}

// surveyMasters probes the masters. Services often turn the restart guard on in their code, where this command cannot
// see it. If the settings leave it open, a restart record on any master therefore shows that the guard is in use.
func (c *clientConfig) surveyMasters(ctx context.Context, client *redlock.Client) survey {
	s := survey{guarded: c.wantsRestartGuard()}
	s.nodes, s.err = client.Health(ctx)
	switch {
	case s.guarded:
		s.unused = len(s.nodes) == 1 && s.nodes[0].Silent > 0 && !c.hasRestartRecord(ctx, s.nodes)
	case c.RestartGuard == env.Auto && c.hasRestartRecord(ctx, s.nodes):
		s.guarded = true
	default:
		s.ignoreQuarantines()
	}
	return s
}

// hasRestartRecord reports whether any of the masters that have answered has a restart record. A failed lookup counts
// as a record, so that it cannot hide a quarantine.
func (c *clientConfig) hasRestartRecord(ctx context.Context, nodes []redlock.NodeHealth) bool {
	for i := range nodes {
		if !supportsGuard(nodes[i]) {
			continue
		}
		client := c.masters[i].NewClient(c.NodeTimeout)
		found, err := client.Exists(ctx, node.RecordKey(c.Prefix)).Result()
		_ = client.Close()
		if found > 0 || err != nil {
			return true
		}
	}
	return false
}

// supportsGuard reports whether a master has answered, and the restart guard can detect its restarts.
func supportsGuard(h redlock.NodeHealth) bool { return h.ID != "" && !h.Slotted }

func (s *survey) ignoreQuarantines() {
	for i := range s.nodes {
		s.nodes[i].Silent = 0
	}
}

// outage returns an error unless a majority votes. That of an inspector's Health ignores quarantines.
func (s *survey) outage() error {
	if s.err == nil && !quorum.Majority(s.nodes, func(h redlock.NodeHealth) bool { return h.Votes() }) {
		return fmt.Errorf("%w: too few masters vote until a quarantine ends", redlock.ErrNoQuorum)
	}
	return s.err
}

// isSlotted reports whether a master checks hash slots, which turns the restart guard off for all of them.
func (s *survey) isSlotted() bool {
	return slices.ContainsFunc(s.nodes, func(h redlock.NodeHealth) bool { return h.Slotted })
}

// isProtected reports whether the restart guard keeps a master that has lost its locks from granting them again.
func (s *survey) isProtected() bool { return s.guarded && !s.isSlotted() }
