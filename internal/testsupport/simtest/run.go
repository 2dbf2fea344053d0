package simtest

import (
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

// Run plays a plan with the real client, in its own bubble, and returns what happened.
func Run(t *testing.T, p *Plan) (h *History) {
	t.Helper()
	ended := false
	defer func() {
		if !ended { // there was a panic, or some goroutines can never go on
			fmt.Fprintf(os.Stderr, "simtest: %s, seed %d did not end\n", p.Kind, p.Seed)
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		p := p.clone()
		if p.Guard { // see checkBystander
			p.Clients = append(p.Clients, Client{Rate: 1, MaxTTL: p.maxTTL(0)})
		}
		h = newHistory(p)
		w := &world{History: h}
		for i := range p.Clients {
			w.connect(t, i)
		}
		for i, c := range p.Clients {
			for j, visits := range c.Callers {
				who := &caller{world: w, client: w.clients[i], id: i, number: j}
				w.callers.Go(func() { who.run(visits) })
			}
		}
		w.callers.Wait()
		w.finish()
	})
	ended = true
	h.checkStore()
	h.checkGranted()
	return h
}

func newHistory(p *Plan) *History {
	h := &History{
		plan: p, start: time.Now(), byTTL: map[time.Duration]*stay{}, waiters: map[string]*stay{}, byHolder: map[string]*stay{}, slots: map[string][]int{},
		hasVoted: make([]bool, p.Nodes), copies: map[placement]bool{},
		store: store{guard: fencing.NewMemoryGuard(), counters: map[register]int{}},
	}
	h.net = newNetwork(p, h)
	return h
}

// world is a run under way.
type world struct {
	*History
	clients []*redlock.Client
	callers sync.WaitGroup
}

// connect creates client i.
func (w *world) connect(t *testing.T, i int) {
	t.Helper()
	own := &clock{seed: mix(w.plan.Seed, uint64(i)), start: w.start, rate: w.plan.Clients[i].Rate, ahead: w.plan.Clients[i].Ahead}
	links := make([]node.Node, w.plan.nodesOf(i))
	for j, m := range w.net.masters[:len(links)] {
		links[j] = &link{net: w.net, client: i, node: j, clock: own, conn: m.Connect(w.plan.timeout())}
	}
	opts := []redlock.ClientOption{
		redlock.WithNodeTimeout(w.plan.timeout()), redlock.WithRestartGuard(w.plan.Guard), redlock.WithLogger(slog.New(slog.DiscardHandler)),
		bridge.Redlock.WithRand(own.Int64N),
		redlock.WithLabel(""), // so that masters know a lease by its Holder only
	}
	if w.plan.Guard {
		longest := max(time.Second, w.plan.longest(-1))
		opts = append(opts, redlock.WithTTL(longest), redlock.WithMaxTTL(w.plan.maxTTL(i)))
	}
	if w.plan.Idle > 0 {
		opts = append(opts, redlock.WithFenceIdleTTL(w.plan.Idle))
	}
	c, err := bridge.Redlock.New(links, own, opts...)
	if err != nil {
		t.Fatal(err)
	}
	if at := w.plan.Clients[i].Closes; at > 0 {
		time.AfterFunc(at, func() { shut(c, w.plan.Clients[i].Hurry) })
	}
	w.clients = append(w.clients, c)
}

// shut closes a client. If limit is not 0, this may take no longer.
func shut(c *redlock.Client, limit time.Duration) {
	if limit == 0 {
		_ = c.Close()
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	_ = c.Shutdown(ctx)
}
