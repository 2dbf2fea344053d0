package main

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
	"github.com/redquorum/locks/internal/roster"
	"github.com/redquorum/locks/redlock"
)

// survey is the health of the masters as the clients that use locks find it.
type survey struct {
	nodes   []redlock.NodeHealth
	servers []*node.Server         // by master: its reply, or nil
	err     error                  // of Health
	clients func() []*roster.Entry // the cards on the masters, newest first; the first call reads them

	wantsGuard bool // the settings turn the restart guard on
	mayGuard   bool // they do not turn it off
	unused     bool // they turn it on for a single master, on which no client has used it
}

// surveyMasters probes the masters. It shows quarantines only if they stop somebody: this command, or the clients.
func (c *clientConfig) surveyMasters(ctx context.Context, client *redlock.Client) *survey {
	s := &survey{wantsGuard: c.wantsRestartGuard(), mayGuard: c.RestartGuard != env.Off}
	s.nodes, s.servers, s.err = bridge.Redlock.Probe(ctx, client)
	s.clients = sync.OnceValue(func() []*roster.Entry { return bridge.Redlock.Roster(ctx, client, s.nodes) })
	switch {
	case !slices.ContainsFunc(s.nodes, func(h redlock.NodeHealth) bool { return h.Silent > 0 }):
	case s.wantsGuard:
		s.unused = len(s.nodes) == 1 && s.servers[0].Stored == ""
	case !s.showsGuard():
		s.ignoreQuarantines()
	}
	return s
}

// showsGuard reports whether the masters show that a client uses the restart guard. Services often turn it on in their
// code, where this command cannot see it.
func (s *survey) showsGuard() bool {
	if !s.mayGuard {
		return false
	}
	hasRecord := false
	for i, h := range s.nodes {
		// Only a client with the restart guard writes a record. That of an earlier process may be years old.
		if supportsGuard(h) && s.servers[i].Stored.RunID() == h.ID {
			if h.Silent > 0 {
				return true
			}
			hasRecord = true
		}
	}
	if recent := roster.Recent(s.clients()); len(recent) > 0 {
		return slices.ContainsFunc(recent, (*roster.Entry).Guarded)
	}
	return hasRecord // from a release without cards
}

// unguardedClient returns a recent client without the restart guard, or nil.
func (s *survey) unguardedClient() *roster.Entry {
	for _, e := range roster.Recent(s.clients()) {
		if !e.Guarded() {
			return e
		}
	}
	return nil
}

// isProtected reports whether the restart guard keeps a master that has lost its locks from granting them again.
func (s *survey) isProtected() bool {
	return (s.wantsGuard || s.showsGuard()) && !s.isSlotted() && s.unguardedClient() == nil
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
