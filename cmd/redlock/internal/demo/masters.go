package demo

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/redlock"
)

const (
	nodeTimeout   = ttl / 6
	slowRoundTrip = nodeTimeout / 2

	// Faults are more than a TTL apart, so that locks one master missed expire or are renewed before the next fails.
	faultDuration = ttl + ttl/2
	faultGap      = ttl + ttl/5
)

// faults are injected in rotation.
var faults = []struct {
	state, effect string
	inject, heal  func(m *memnode.Master)
}{
	{"stopped", "it refuses connections, but keeps its data", (*memnode.Master).Stop, (*memnode.Master).Start},
	{
		"slowed", fmt.Sprintf("a round trip takes %v", slowRoundTrip),
		func(m *memnode.Master) { m.Delay(slowRoundTrip) }, func(m *memnode.Master) { m.Delay(0) },
	},
	{"frozen", "it answers nothing, and executes everything later", (*memnode.Master).Freeze, (*memnode.Master).Thaw},
	{"wiped", "it restarts empty, and is quarantined", restartEmpty, func(*memnode.Master) {}},
}

func restartEmpty(m *memnode.Master) {
	m.Stop()
	m.Wipe()
	m.Start()
}

func newMasters() []*memnode.Master {
	masters := make([]*memnode.Master, 5)
	for i := range masters {
		masters[i] = memnode.NewMaster(fmt.Sprintf("master %d", i+1))
	}
	return masters
}

// connect returns a client with its own connections, like a separate process.
func connect(masters []*memnode.Master, b bug) (*redlock.Client, error) {
	nodes := make([]node.Node, len(masters))
	for i, m := range masters {
		nodes[i] = m.Connect(nodeTimeout)
		if b.rewrite != nil {
			nodes[i] = rewritingNode{nodes[i], b.rewrite}
		}
	}
	return bridge.Redlock.New(nodes, b.clock,
		redlock.WithTTL(ttl),
		redlock.WithNodeTimeout(nodeTimeout),
		redlock.WithWait(ttl/2), // then the worker tries another lock
		redlock.WithLogger(slog.New(slog.DiscardHandler)),
	)
}

// injectFaults makes one master fail at a time until ctx is done.
func injectFaults(ctx context.Context, masters []*memnode.Master, l *ledger) {
	for i := 0; sleep(ctx, faultGap); i++ {
		fault, victim := faults[i%len(faults)], i%len(masters)
		before := l.tally().leases
		fault.inject(masters[victim])
		l.logf("master %d is %s: %s", victim+1, fault.state, fault.effect)
		completed := sleep(ctx, faultDuration)
		fault.heal(masters[victim])
		if completed {
			leases := l.tally().leases - before
			l.recordFault(leases > 0)
			l.logf("master %d works again: %d locks were granted meanwhile", victim+1, leases)
		}
	}
}
