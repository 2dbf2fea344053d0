package redlock

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
	"github.com/redquorum/locks/internal/waitq"
)

// Client gives you locks on a fixed set of masters. It is safe for concurrent use. Create one when your process starts,
// and use it for all locks.
type Client struct {
	config    *clientConfig
	engine    *quorum.Engine
	clock     drift.Clock
	rand      drift.Rand
	slotted   bool // a master is a cluster: all keys of a script must be in the same slot
	scheduler agenda
	pending   pendingWork
	renewer   renewer
	waiters   *waitq.Manager
	log       *journal
	observers observerSet
	health    *health

	warnedNoPubSub atomic.Bool

	shutdown atomic.Bool   // Shutdown was called
	closed   chan struct{} // closed when Shutdown begins
	ended    chan struct{} // closed when Shutdown has ended
}

func newClient(config *clientConfig, nodes []node.Node, clock drift.Clock, slotted bool) *Client {
	if len(nodes)%2 == 0 {
		config.currentLogger().Warn("redlock: the number of masters is even, so with one less just as many could fail", slog.Int("nodes", len(nodes)))
	}
	c := &Client{
		log:       newJournal(config.currentLogger),
		config:    config,
		engine:    quorum.New(nodes, clock, config.rand, config.driftFactor),
		clock:     clock,
		rand:      config.rand,
		slotted:   slotted,
		scheduler: agenda{clock: clock},
		pending:   pendingWork{running: map[*Lease]struct{}{}},
		closed:    make(chan struct{}),
		ended:     make(chan struct{}),
	}
	c.waiters = waitq.New(waitq.Config{
		Engine: c.engine, Prefix: config.prefix, Rand: c.rand, Closed: c.closed, OnSubscribeError: c.warnNoPubSub,
	})
	c.health = newHealth(c, len(nodes))
	c.engine.OnReply(c.health.Observe)
	c.engine.SetRestartGuard(config.guard, config.timeout())
	c.engine.Start()
	for _, o := range config.observers {
		c.Observe(o)
	}
	c.warnSettings(env.PrefixWarnings(config.prefix))
	return c
}

func (c *Client) warnSettings(warnings []env.Warning) {
	for _, w := range warnings {
		c.log.Log(slog.LevelWarn, "redlock: "+w.Problem,
			slog.String("consequence", w.Consequence), slog.String("advice", w.Advice))
	}
}

// Nodes returns the names of the masters, as in NodeVote and NodeEvent, in their order. It asks none of them, and does not fail.
func (c *Client) Nodes() []string {
	if c.config == nil {
		return nil
	}
	names := make([]string, len(c.engine.Nodes()))
	for i, n := range c.engine.Nodes() {
		names[i] = n.String()
	}
	return names
}

// warnNoPubSub logs once that a master cannot deliver wake-ups, unless the log already says that it is failing.
func (c *Client) warnNoPubSub(master int, channel string, err error) {
	if !c.health.Failing(master) && !c.warnedNoPubSub.Swap(true) {
		c.log.Log(slog.LevelWarn, "redlock: a master sends no messages, so waiting for locks takes longer; logged once",
			slog.String("node", c.health.name(master)), slog.String("channel", channel), slog.Any("error", err))
	}
}

func (c *Client) isClosed() bool {
	select {
	case <-c.closed:
		return true
	default:
		return false
	}
}

// sleep waits for d. It returns false if ctx has ended or the client was closed first.
func (c *Client) sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
	case <-c.closed:
	}
	return false
}
