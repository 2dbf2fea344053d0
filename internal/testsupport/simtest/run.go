package simtest

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/redlock"
)

// Run executes a plan with the real client in a [synctest] bubble and returns its history. It does not modify p. Failed
// checks do not fail t; see [History.Violations].
func Run(t *testing.T, p *Plan) (h *History) {
	t.Helper()
	ended := false
	defer func() {
		if !ended { // panic or deadlock
			fmt.Fprintf(os.Stderr, "simtest: %s, seed %d did not end\n", p.Kind, p.Seed)
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		p := p.clone()
		if p.Guard { // see checkBystander
			p.Clients = append(p.Clients, Client{Rate: 1, MaxTTL: p.maxTTL(0)})
		}
		h = newHistory(p)
		sim := &simulation{History: h}
		for i := range p.Clients {
			sim.connect(t, i)
		}
		for i, c := range p.Clients {
			for j, tasks := range c.Callers {
				who := &caller{simulation: sim, client: sim.clients[i], id: i, number: j}
				sim.callers.Go(func() { who.run(tasks) })
			}
		}
		sim.callers.Wait()
		sim.finish()
	})
	ended = true
	h.checkStore()
	h.checkGranted()
	return h
}

func newHistory(p *Plan) *History {
	h := &History{
		plan: p, start: time.Now(), byTTL: map[time.Duration]*acquisition{}, byWaiter: map[string]*acquisition{},
		byHolder: map[string]*acquisition{}, slots: map[string][]int{},
		failedAt: map[route]time.Duration{}, lostQuorum: map[int]time.Duration{}, orphanExpiry: make([]time.Duration, p.Nodes),
		hasVoted: make([]bool, p.Nodes), copies: map[placement]bool{}, closeTimedOut: make([]bool, len(p.Clients)),
		fallbacks: map[quarantineID]fallback{}, store: store{guard: fencing.NewMemoryGuard(), counters: map[register]int{}},
		reclaimInDoubt: map[placement]bool{},
	}
	h.net = newNetwork(p, h)
	return h
}

// A simulation is a run in progress.
type simulation struct {
	*History
	clients []*redlock.Client
	callers sync.WaitGroup
}

// connect creates client i.
func (sim *simulation) connect(t *testing.T, i int) {
	t.Helper()
	own := &clock{
		seed: mix(sim.plan.Seed, uint64(i)), start: sim.start, rate: sim.plan.Clients[i].Rate,
		offset: sim.plan.Clients[i].Offset,
	}
	links := make([]node.Node, sim.plan.nodesOf(i))
	for j, m := range sim.net.masters[:len(links)] {
		links[j] = &link{net: sim.net, client: i, node: j, clock: own, conn: m.Connect(sim.plan.timeout())}
	}
	opts := []redlock.ClientOption{
		redlock.WithNodeTimeout(sim.plan.timeout()),
		redlock.WithLogger(slog.New(slog.DiscardHandler)),
		bridge.Redlock.WithRand(own.Int64N), bridge.Redlock.WithCallHook(keepReleaseError),
		redlock.WithLabel(""), // so that masters know a lease by its Holder only
	}
	if !sim.plan.Reclaim {
		opts = append(opts, redlock.WithRestartGuard(sim.plan.Guard))
	}
	if sim.plan.Guard {
		longest := max(time.Second, sim.plan.longestTTL(-1))
		opts = append(opts, redlock.WithTTL(longest), redlock.WithMaxTTL(sim.plan.maxTTL(i)))
	}
	if sim.plan.Roster {
		opts = append(opts, bridge.Redlock.WithRoster(true), redlock.WithObserver(sim.checkNoMismatch))
	}
	if sim.plan.FenceIdleTTL > 0 {
		opts = append(opts, redlock.WithFenceIdleTTL(sim.plan.FenceIdleTTL))
	}
	c, err := bridge.Redlock.New(links, own, opts...)
	if err != nil {
		t.Fatal(err)
	}
	if at := sim.plan.Clients[i].CloseAt; at > 0 {
		time.AfterFunc(at, func() { sim.closeClient(i, c) })
	}
	sim.clients = append(sim.clients, c)
}

// checkNoMismatch checks that faults cause no false alarm. The clients' masters differ by one at most, which is safe.
func (h *History) checkNoMismatch(_ context.Context, e redlock.Event) {
	if other, ok := e.(redlock.MismatchEvent); ok {
		h.mu.Lock()
		defer h.mu.Unlock()
		if !h.hidesRestart() {
			h.violatef("roster: a false alarm about %v", other)
		}
	}
}

// closeClient closes client i as planned, and records whether that timed out.
func (sim *simulation) closeClient(i int, c *redlock.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), cmp.Or(sim.plan.Clients[i].CloseTimeout, 2*sim.plan.timeout()))
	defer cancel()
	_ = c.Shutdown(ctx)
	sim.mu.Lock()
	defer sim.mu.Unlock()
	sim.closeTimedOut[i] = ctx.Err() != nil
}
