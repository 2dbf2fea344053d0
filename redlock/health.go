package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/redisnode"
	"github.com/redquorum/locks/internal/quorum"
)

// NodeHealth is the state of one master. Without the right to use INFO, the fields from ID on are empty.
type NodeHealth struct {
	Node       string        // as in NodeVote
	Err        error         // why there is no usable answer; the fields below are zero then
	Latency    time.Duration // the time of a round trip
	Skew       time.Duration // by how much its clock is ahead of yours, to within half of Latency
	Silent     time.Duration // how long it will not vote, as it may have forgotten locks; see WithRestartGuard
	Slotted    bool          // it is treated as a cluster: a group needs a hash tag, and the restart guard is off
	ID         string        // of the server process: if two masters have the same one, they are one server
	Role       string        // master or slave
	Mode       string        // standalone, cluster or sentinel
	Version    string
	Eviction   string // the eviction policy; only noeviction is safe for locks
	AppendOnly bool   // it writes an append-only file, so it remembers locks after a restart
	Detached   bool   // it has replicas but does not need them to write: min-replicas-to-write or min-replicas-max-lag is 0
}

// Votes reports whether the master can grant locks now.
func (h *NodeHealth) Votes() bool { return h.Err == nil && h.Silent == 0 && h.Role != "slave" }

// Health asks every master how it is, and returns the answers in the order of the masters. It takes a few node timeouts
// at most, and locks nothing. The error is nil if a majority of the masters votes, so that you can acquire locks.
// Otherwise it matches ErrNoQuorum, ErrClosed or the error of ctx, and says what is wrong with each master.
//
// Without the restart guard (WithRestartGuard), every master that answers can vote for this client. If you also set
// WithMaxTTL, Silent says how clients with the guard see the masters.
func (c *Client) Health(ctx context.Context) ([]NodeHealth, error) {
	fail := func(causes ...error) error { return &Error{Op: "health", causes: causes} }
	switch {
	case c.config == nil:
		return nil, invalidError("health", "", "the client was not made by Open or New")
	case ctx.Err() != nil:
		return nil, fail(causesOf(ctx)...)
	case !c.engine.BeginOp():
		return nil, fail(ErrClosed)
	}
	defer c.engine.EndOp()
	guard := c.config.guard
	if !guard.Enabled() && !c.slotted { // then show how clients with the guard see the masters, if WithMaxTTL is known
		guard = node.NewRestartGuard(c.config.prefix, c.config.maxTTL)
	}
	op := &node.Op{Kind: node.Probe, Guard: guard, Floor: c.clock.Now().Wall.UnixMicro()}
	first, _ := c.engine.Broadcast(ctx, op, c.config.timeout()) // makes the connections, so that they are not measured below
	for _, v := range first {
		switch {
		case v.Server == nil || guard != c.config.guard:
		case v.Server.Record.Votes():
			guard.ObserveVote(v) // so that this client does not think that they are new if all of them forget
		case v.Server.Record.Unresolved():
			c.engine.ResolveQuarantine() // as the next acquire would do
		}
	}
	if guard == c.config.guard && (allNew(first) || slices.ContainsFunc(first, isOverdue)) {
		c.engine.AwaitQuarantine(ctx, c.config.timeout())
	}
	began := time.Now()
	votes, took := c.engine.Broadcast(ctx, op, c.config.timeout())
	all, voting := make([]NodeHealth, len(votes)), make([]bool, len(votes))
	fresh := allNew(votes)
	for i, v := range votes {
		all[i] = healthOf(v, began, took[i])
		if guard == c.config.guard && isOverdue(v) {
			all[i].Silent = time.Second // an estimate: it votes once the long locks are copied
		}
		if fresh { // the first client lets all of them vote
			all[i].Silent = 0
		}
		all[i].describe(c.engine.Nodes()[i])
		voting[i] = all[i].Votes()
	}
	if quorum.HasMajority(voting) {
		return all, nil
	}
	err := &Error{Op: "health", causes: append(causesOf(ctx), ErrNoQuorum)}
	for i := range all {
		err.Votes = append(err.Votes, all[i].vote())
	}
	return all, err
}

// describe adds the name of n, and what its login has found.
func (h *NodeHealth) describe(n node.Node) {
	if server, ok := n.(*redisnode.Node); ok && h.Err == nil {
		h.Slotted = server.SlotMode() == redisnode.AllSlots
		if server.SlotMode() == redisnode.SomeSlots { // it happens to own the slot of the probe
			*h = NodeHealth{Err: redisnode.ErrShard}
		}
	}
	h.Node = n.String()
}

// vote says whether the master votes, and if not, why.
func (h *NodeHealth) vote() NodeVote {
	v := NodeVote{Node: h.Node, Vote: VoteUnknown, Err: h.Err}
	switch {
	case h.Votes():
		v.Vote = VoteGranted
	case h.Silent > 0:
		v.Err = fmt.Errorf("does not vote for another %v, because it may have forgotten who holds a lock", h.Silent.Round(time.Millisecond))
	case h.Err == nil:
		v.Err = errors.New("is a replica")
	}
	return v
}

// allNew reports whether all masters are new, as in a first deployment.
func allNew(votes []node.Vote) bool {
	return !slices.ContainsFunc(votes, func(v node.Vote) bool { return v.Server == nil || !v.Server.Record.IsNew() })
}

// isOverdue reports whether a master has waited out WithMaxTTL, but its quarantine is still unresolved.
func isOverdue(v node.Vote) bool {
	if v.Server == nil || !v.Server.Record.Unresolved() {
		return false
	}
	since, length := v.Server.Record.Quarantine()
	return v.Server.Time.Sub(since) >= length
}

// healthOf converts the answer of a master that was asked at began.
func healthOf(v node.Vote, began time.Time, took time.Duration) NodeHealth {
	if v.Server == nil {
		return NodeHealth{Err: v.Err}
	}
	info := v.Server.Info
	since, length := v.Server.Record.Quarantine()
	return NodeHealth{
		Latency:    took,
		Skew:       v.Server.Time.Sub(began.Add(took / 2)),
		Silent:     max(0, min(length, length-v.Server.Time.Sub(since))),
		ID:         info["run_id"],
		Role:       info["role"],
		Mode:       cmp.Or(info["server_mode"], info["redis_mode"]), // Valkey has the first, Redis the second
		Version:    cmp.Or(info["valkey_version"], info["redis_version"]),
		Eviction:   info["maxmemory_policy"],
		AppendOnly: info["aof_enabled"] == "1",
		Detached:   cmp.Or(info["connected_slaves"], "0") != "0" && info["min_slaves_good_slaves"] == "",
	}
}
