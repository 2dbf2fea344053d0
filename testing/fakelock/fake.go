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
	// patience is how long a message to a master may take. It is longer than any client waits: the client has its own limit.
	patience = time.Minute
	// parting is how long leases may outlive a test. Code that stops with the test's context needs a moment to release them.
	parting = time.Second
)

// Fake has a lock client, masters in memory, and the methods by which your test controls them.
type Fake struct {
	tb         testing.TB
	born       time.Time
	checksLeak bool
	client     *redlock.Client
	nodes      []*Node

	mu     sync.Mutex
	calls  []*Call
	leases []taken         // in the order in which they were acquired; some may be over
	losing map[string]bool // holders whose leases Lose is ending
	locks  map[string]lock // all that the code has asked for, by key
	theirs map[string]bool // names that were passed to Hold; false after Free

	prefix   *string                           // what precedes a name in its key; nil until New has probed it
	blockers map[string]map[node.Primitive]int // how many holders Hold has placed, by name and kind of lock
}

// taken is a lease, and the line of code that acquired it.
type taken struct {
	*redlock.Lease
	at string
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
	c := config{nodes: 3, checksLeak: true, client: []redlock.ClientOption{
		redlock.WithRestartGuard(false), redlock.WithLogger(slog.New(slog.DiscardHandler)),
	}}
	for _, o := range opts {
		o(&c)
	}
	if c.nodes < 1 {
		tb.Fatalf("fakelock: WithNodes(%d): a client needs at least one master", c.nodes)
	}
	f := &Fake{
		tb: tb, born: time.Now(), checksLeak: c.checksLeak,
		losing: map[string]bool{}, locks: map[string]lock{}, theirs: map[string]bool{},
		blockers: map[string]map[node.Primitive]int{},
	}
	lines := make([]node.Node, c.nodes)
	for i := range lines {
		n := newNode(tb, i)
		f.nodes = append(f.nodes, n)
		lines[i] = &line{n.master.Connect(patience), f}
	}
	client, err := redlock.NewOver(lines, drift.Plain{}, append(c.client, redlock.WithWitness(f.witness))...)
	if err != nil {
		tb.Fatalf("fakelock: %v", err)
	}
	f.client = client
	_, _ = client.Mutex(probeName).Inspect(context.Background()) // see recordInspected
	tb.Cleanup(f.end)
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

// held returns the leases that are held.
func (f *Fake) held() []taken {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(f.leases), over)
}

func over(l taken) bool { return l.Context().Err() != nil }

// end is called at the end of the test. In a bubble it runs inside, and leaves no goroutine behind.
func (f *Fake) end() {
	f.tb.Helper()
	if f.elsewhere() { // closing the client here would crash the process
		f.tb.Error("fakelock: New was called in a synctest bubble, with the t of the test around it: pass the bubble's t")
		return
	}
	f.checkNames()
	if f.checksLeak && !f.tb.Failed() { // a test that has stopped in the middle cannot release its locks
		f.checkLeaks()
	}
	for _, n := range f.nodes {
		n.heal() // so that the client can release its locks at once
	}
	_ = f.client.Close()
}

// checkNames logs names that were passed to Hold, but that the code has never asked for. They may be misspelled, or be
// the joined names of a group.
func (f *Fake) checkNames() {
	f.tb.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	var asked []string
	for _, l := range f.locks {
		asked = append(asked, l.name)
	}
	slices.Sort(asked)
	for name := range f.theirs {
		if !slices.Contains(asked, name) {
			f.tb.Logf("fakelock: Hold(%q): nobody has asked for that name; the code has asked for %q", name, asked)
		}
	}
}

// checkLeaks fails the test for every lease that is still held.
func (f *Fake) checkLeaks() {
	f.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), parting)
	defer cancel()
	for _, l := range f.held() {
		select {
		case <-l.Context().Done():
		case <-ctx.Done():
		}
		if cause := context.Cause(l.Context()); cause == nil || errors.Is(cause, redlock.ErrLeaseLost) {
			f.tb.Errorf("fakelock: %q was locked at %s and is still held at the end of the test: release it, or allow this with WithLeakCheck(false)", l.Name(), l.at)
		}
	}
}

// elsewhere reports whether the caller is in another synctest bubble than New was, or only one of them is in a bubble.
// The clocks of bubbles start in the year 2000.
func (f *Fake) elsewhere() bool { return time.Since(f.born).Abs() > 20*365*24*time.Hour }
