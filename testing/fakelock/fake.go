package fakelock

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/redlock"
)

const (
	// connTimeout is how long a message to a master may take. It is longer than any client waits: the client has its own limit.
	connTimeout = time.Minute
	// leakGracePeriod is how long leases may outlive a test. Code that stops with the test's context needs a moment to release them.
	leakGracePeriod = time.Second
)

// Fake has a lock client, masters in memory, and the methods by which your test controls them.
type Fake struct {
	tb        testing.TB
	created   time.Time
	leakCheck bool
	client    *redlock.Client
	nodes     []*Node

	mu      sync.Mutex
	calls   []*Call
	leases  []trackedLease  // in the order in which they were acquired; some may be over
	losing  map[string]bool // holders whose leases Lose is ending
	locks   map[string]lock // all that the code has asked for, by key
	blocked map[string]bool // names that were passed to Hold; false after Free

	prefix   *string                           // what precedes a name in its key; nil until New has probed it
	blockers map[string]map[node.Primitive]int // how many holders Hold has placed, by name and kind of lock
}

// trackedLease is a lease, and the line of code that acquired it.
type trackedLease struct {
	*redlock.Lease
	callSite string
}

// lock is a name that the code under test has asked for.
type lock struct {
	name string
	keys node.Keys
}

// New returns a fake with 3 masters and no locks. At the end of the test, it fails the test if a lease is still held,
// and closes the client. Your test may close the client earlier, which releases all locks.
//
// In a testing/synctest bubble, tb must be the bubble's. If an option is not acceptable, the test ends.
func New(tb testing.TB, opts ...Option) *Fake {
	tb.Helper()
	// The restart guard is off, as a master that is stopped here forgets nothing.
	c := config{nodes: 3, leakCheck: true, client: []redlock.ClientOption{
		redlock.WithRestartGuard(false), redlock.WithLogger(slog.New(slog.DiscardHandler)),
	}}
	for _, o := range opts {
		o(&c)
	}
	if c.nodes < 1 {
		tb.Fatalf("fakelock: WithNodes(%d): a client needs at least one master", c.nodes)
	}
	f := &Fake{
		tb: tb, created: time.Now(), leakCheck: c.leakCheck,
		losing: map[string]bool{}, locks: map[string]lock{}, blocked: map[string]bool{},
		blockers: map[string]map[node.Primitive]int{},
	}
	lines := make([]node.Node, c.nodes)
	for i := range lines {
		n := newNode(tb, i)
		f.nodes = append(f.nodes, n)
		lines[i] = &conn{n.master.Connect(connTimeout), f}
	}
	client, err := redlock.NewOver(lines, drift.Plain{}, append(c.client, redlock.WithWitness(f.witness))...)
	if err != nil {
		tb.Fatalf("fakelock: %v", err)
	}
	f.client = client
	_, _ = client.Mutex(probeName).Inspect(context.Background()) // see recordInspected
	tb.Cleanup(f.cleanup)
	return f
}

// Client returns the client for the code under test. It is always the same.
func (f *Fake) Client() *redlock.Client { return f.client }

// Node returns one of the masters, counted from 0. If there is no such master, the test ends.
func (f *Fake) Node(i int) *Node {
	f.tb.Helper()
	if i < 0 || i >= len(f.nodes) {
		f.tb.Fatalf("fakelock: Node(%d): there are %d masters, counted from 0", i, len(f.nodes))
	}
	return f.nodes[i]
}

// activeLeases returns the leases that are activeLeases.
func (f *Fake) activeLeases() []trackedLease {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(f.leases), hasEnded)
}

func hasEnded(l trackedLease) bool { return l.Context().Err() != nil }

// cleanup is called at the cleanup of the test. In a bubble it runs inside, and leaves no goroutine behind.
func (f *Fake) cleanup() {
	f.tb.Helper()
	if f.crossesBubble() { // closing the client here would crash the process
		f.tb.Error("fakelock: New was called in a synctest bubble, with the t of the test around it: pass the bubble's t")
		return
	}
	f.logUnusedHolds()
	if f.leakCheck && !f.tb.Failed() { // a test that has stopped in the middle cannot release its locks
		f.checkLeaks()
	}
	for _, n := range f.nodes {
		n.restore() // so that the client can release its locks at once
	}
	_ = f.client.Close()
}

// logUnusedHolds logs names that were passed to Hold, but that the code has never asked for. They may be misspelled, or be
// the joined names of a group.
func (f *Fake) logUnusedHolds() {
	f.tb.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	var asked []string
	for _, l := range f.locks {
		asked = append(asked, l.name)
	}
	slices.Sort(asked)
	for name := range f.blocked {
		if !slices.Contains(asked, name) {
			f.tb.Logf("fakelock: Hold(%q): nobody has asked for that name; the code has asked for %q", name, asked)
		}
	}
}

// checkLeaks fails the test for every lease that is still held.
func (f *Fake) checkLeaks() {
	f.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), leakGracePeriod)
	defer cancel()
	for _, l := range f.activeLeases() {
		select {
		case <-l.Context().Done():
		case <-ctx.Done():
		}
		if cause := context.Cause(l.Context()); cause == nil || errors.Is(cause, redlock.ErrLeaseLost) {
			f.tb.Errorf("fakelock: %q was locked at %s and is still held at the end of the test: release it, or allow this with WithLeakCheck(false)", l.Name(), l.callSite)
		}
	}
}

// crossesBubble reports whether the caller is in another synctest bubble than New was, or only one of them is in a bubble.
// The clocks of bubbles start in the year 2000.
func (f *Fake) crossesBubble() bool { return time.Since(f.created).Abs() > 20*365*24*time.Hour }
