package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
	"github.com/redquorum/locks/redlock"
)

const (
	ttl   = 10 * time.Second       // the default
	limit = 100 * time.Millisecond // what one node may take, in all bubbles
)

var errLost = errors.New("answer lost")

// valid is the validity of a lease of d at the instant at which its round was sent.
func valid(d time.Duration) time.Duration { return drift.Validity(d, 0, 0.01) }

// world is a set of masters in memory, under the clock of a bubble.
type world struct {
	t     *testing.T
	nodes []*memnode.Node
	guard []redlock.ClientOption // of all clients that come
}

// unguarded is for worlds in which masters come back that have forgotten nothing, or nothing that matters, and in which more
// of them do so than may be in quarantine.
var unguarded = []redlock.ClientOption{redlock.WithRestartGuard(false)}

// maxTTL is for worlds in which masters forget: none is in quarantine for longer.
func maxTTL(d time.Duration) []redlock.ClientOption {
	return []redlock.ClientOption{redlock.WithTTL(d), redlock.WithMaxTTL(d)}
}

// bubble runs f over n masters in a bubble of its own.
func bubble(t *testing.T, n int, f func(t *testing.T, w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, guard: []redlock.ClientOption{redlock.WithMaxTTL(24 * time.Hour)}}
		for i := range n {
			w.nodes = append(w.nodes, memnode.New(fmt.Sprintf("n%d", i+1), limit))
			nodetest.Serve(t, w.nodes[i])
			t.Cleanup(w.nodes[i].Thaw)
			deploy(w.nodes[i])
		}
		f(t, w)
	})
}

// deploy makes the node one that remembers, as the first client does.
func deploy(n node.Node) {
	guard := node.NewRestartGuard("lock", time.Minute)
	seen := nodetest.Ask(n, &node.Op{Kind: node.Check, Guard: guard}).Restart.Record
	nodetest.Ask(n, &node.Op{Kind: node.Check, Guard: guard, Expected: seen})
}

// client returns a client over the masters, with lines of its own to them.
func (w *world) client(opts ...redlock.ClientOption) *peer {
	w.t.Helper()
	return w.clientWith(drift.Plain{}, opts...)
}

func (w *world) clientWith(clock drift.Clock, opts ...redlock.ClientOption) *peer {
	w.t.Helper()
	return w.open(clock, append([]redlock.ClientOption{redlock.WithNodeTimeout(limit)}, opts...)...)
}

// tiny returns a client for TTLs that the limit does not fit into.
func (w *world) tiny(opts ...redlock.ClientOption) *peer {
	w.t.Helper()
	return w.open(drift.Plain{}, opts...)
}

func (w *world) open(clock drift.Clock, opts ...redlock.ClientOption) *peer {
	w.t.Helper()
	p := &peer{}
	nodes := make([]node.Node, len(w.nodes))
	for i, n := range w.nodes {
		p.lines = append(p.lines, &line{Node: n})
		nodes[i] = p.lines[i]
	}
	quiet := redlock.WithLogger(slog.New(slog.DiscardHandler))
	c, err := bridge.Redlock.New(nodes, clock, slices.Concat([]redlock.ClientOption{quiet}, w.guard, opts)...)
	if err != nil {
		w.t.Fatal(err)
	}
	p.Client = c
	w.t.Cleanup(func() { _ = c.Close() })
	return p
}

// majority is the least number of nodes that decide.
func (w *world) majority() []*memnode.Node { return w.nodes[:len(w.nodes)/2+1] }

// minority is the greatest number of nodes that may fail.
func (w *world) minority() []*memnode.Node { return w.nodes[:(len(w.nodes)-1)/2] }

// locks returns the locks on all nodes, of names under the default prefix.
func (w *world) locks() []string {
	return w.keys(func(k string) bool { return strings.HasPrefix(k, "lock:") })
}

// litter returns everything that is neither a lock nor what must outlive it: a fencing counter, the last number of a line.
func (w *world) litter() []string {
	return w.keys(func(k string) bool {
		return !strings.HasPrefix(k, "lock:") && !isFence(k) && !strings.HasSuffix(k, ":seats")
	})
}

func (w *world) keys(want func(k string) bool) (found []string) {
	for _, n := range w.nodes {
		for _, k := range n.Keys() {
			if !isRecord(k) && want(k) {
				found = append(found, n.String()+" "+k)
			}
		}
	}
	return found
}

// wantFree checks that no lock is on any node.
func (w *world) wantFree() {
	w.t.Helper()
	synctest.Wait()
	if left := w.locks(); len(left) > 0 {
		w.t.Errorf("left behind: %q", left)
	}
}

// wantLocks checks that so many nodes hold some lock.
func (w *world) wantLocks(n int) {
	w.t.Helper()
	synctest.Wait()
	if got := w.locks(); len(got) != n {
		w.t.Errorf("locks on the nodes: %q, want %d", got, n)
	}
}

func keysOf(t testing.TB, name string) node.Keys {
	t.Helper()
	keys, err := node.NewKeys("lock", name)
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

// take sets the lock on one node for somebody who is not a client of ours.
func take(t testing.TB, n node.Node, name, holder string, ttl time.Duration) node.Vote {
	t.Helper()
	return nodetest.Ask(n, &node.Op{Kind: node.Acquire, Keys: []node.Keys{keysOf(t, name)}, Holder: holder, TTL: ttl, CounterTTL: time.Hour})
}

// drop removes the lease's lock from one node.
func drop(t testing.TB, n node.Node, l *redlock.Lease) {
	t.Helper()
	dropName(t, n, l, l.Name())
}

// dropName removes one of the lease's locks from one node.
func dropName(t testing.TB, n node.Node, l *redlock.Lease, name string) {
	t.Helper()
	if holder := value(t, n, name); node.IDOf(holder) == l.Holder() {
		nodetest.Ask(n, &node.Op{Kind: node.Release, Keys: []node.Keys{keysOf(t, name)}, Holder: holder})
	}
}

// holds tells whether the node has the lock for that holder.
func holds(t testing.TB, n node.Node, name, holder string) bool {
	t.Helper()
	return node.IDOf(value(t, n, name)) == holder
}

// value is what the node has of the lock: its holder's id and label.
func value(t testing.TB, n node.Node, name string) string {
	t.Helper()
	v := nodetest.Ask(n, &node.Op{Kind: node.Inspect, Keys: []node.Keys{keysOf(t, name)}})
	if v.View == nil || len(v.View.Holds) == 0 {
		return ""
	}
	return v.View.Holds[0].Holder
}

// left is what is left of the lock's life on the node, whoever holds it.
func left(t testing.TB, n node.Node, name string) time.Duration {
	t.Helper()
	v := take(t, n, name, "prober", time.Millisecond)
	if v.Reason != node.Held {
		t.Fatalf("%s: %q is not locked: %+v", n, name, v)
	}
	return v.TTL
}

// peer is a client with its lines to the masters.
type peer struct {
	*redlock.Client
	lines []*line
}

// sent returns the operations of that kind on the first line.
func (p *peer) sent(kind node.Kind) []sent { return p.lines[0].sent(kind) }

// meddle sets the meddler of all lines, or of none if f is nil.
func (p *peer) meddle(f meddler) {
	for _, l := range p.lines {
		l.meddle(f)
	}
}

// line is what lies between one client and one master.
type line struct {
	*memnode.Node

	heard   atomic.Int64 // messages
	mu      sync.Mutex
	log     []sent
	meddler meddler
	late    []*node.Call // delayed, in order
	order   sync.Mutex   // held while one of them is handed on
}

type sent struct {
	op node.Op
	at time.Time
}

// fault is what a line does to a call instead of handing it on.
type fault struct {
	vote   *node.Vote    // answer with it, and don't bother the node
	deafen bool          // hand it on, and lose the answer
	delay  time.Duration // send it, and deliver it only then
	queue  time.Duration // send it only then
	late   time.Duration // send it, lose the answer, and deliver it only then
}

type meddler func(op *node.Op) fault

func answer(v node.Vote) meddler { return func(*node.Op) fault { return fault{vote: &v} } }
func deafen(*node.Op) fault      { return fault{deafen: true} }

// cut is a line that nothing can be sent over.
func cut(*node.Op) fault {
	v := node.NotSent(errLost)
	return fault{vote: &v}
}

// only applies f to operations of that kind.
func only(kind node.Kind, f meddler) meddler {
	return func(op *node.Op) fault {
		if op.Kind == kind {
			return f(op)
		}
		return fault{}
	}
}

func (l *line) meddle(f meddler) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.meddler = f
}

func (l *line) sent(kind node.Kind) (found []sent) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.log {
		if s.op.Kind == kind {
			found = append(found, s)
		}
	}
	return found
}

func (l *line) calls() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.log)
}

// Listen counts what is heard.
func (l *line) Listen(channel string, heard func(message string), state func(err error)) (stop func()) {
	return l.Node.Listen(channel, func(message string) {
		l.heard.Add(1)
		heard(message)
	}, state)
}

// Serve leaves the master to its other clients. Nothing is sent after ctx has ended.
func (l *line) Serve(ctx context.Context) error {
	<-ctx.Done()
	l.meddle(cut)
	return nil
}

func (l *line) Put(c *node.Call) {
	l.mu.Lock()
	l.log = append(l.log, sent{*c.Op, time.Now()})
	meddler := l.meddler
	l.mu.Unlock()
	var f fault
	if meddler != nil {
		f = meddler(c.Op)
	}
	switch {
	case f.vote != nil:
		if f.vote.Delivery == node.Unsent || c.Send() {
			c.Answer(*f.vote)
		}
	case f.deafen, f.late > 0:
		if c.Send() {
			l.deliver(&node.Call{Op: c.Op, Node: c.Node}, f.late)
			time.AfterFunc(limit, func() { c.Answer(node.Unanswered(errLost)) })
		}
	case f.queue > 0:
		l.deliver(c, f.queue)
	case f.delay > 0:
		if c.Send() {
			l.deliver(&node.Call{Op: c.Op, Node: c.Node, To: onward{c}}, f.delay)
		}
	default:
		l.Node.Put(c)
	}
}

func (l *line) deliver(c *node.Call, after time.Duration) {
	if after == 0 {
		l.Node.Put(c)
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.late = append(l.late, c)
	time.AfterFunc(after, l.handOn)
}

func (l *line) handOn() {
	l.order.Lock()
	defer l.order.Unlock()
	l.mu.Lock()
	c := l.late[0]
	l.late = l.late[1:]
	l.mu.Unlock() // its answer may put a call of its own
	l.Node.Put(c)
}

// onward hands the answer to a call on to another.
type onward struct{ call *node.Call }

func (o onward) Reply(c *node.Call) {
	v, _ := c.Vote()
	o.call.Answer(v)
}

// jumper is a clock that can be set forward, as by the suspend of a machine.
type jumper struct {
	mu  sync.Mutex
	off time.Duration
}

func (j *jumper) jump(d time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.off += d
}

func (j *jumper) Now() drift.Instant {
	j.mu.Lock()
	defer j.mu.Unlock()
	return drift.Instant{Wall: time.Now().Add(j.off)}
}

func (j *jumper) Since(start drift.Instant) time.Duration { return j.Now().Wall.Sub(start.Wall) }

// nothing is a function to run under a lock.
func nothing(context.Context) error { return nil }

func acquire(t testing.TB, l redlock.Locker) *redlock.Lease {
	t.Helper()
	lease, err := l.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return lease
}

func release(t testing.TB, l *redlock.Lease) {
	t.Helper()
	if err := l.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// took returns how long f took.
func took(f func()) time.Duration {
	start := time.Now()
	f()
	return time.Since(start)
}

// wantTook checks how long f takes, to the nanosecond.
func wantTook(t testing.TB, want time.Duration, f func()) {
	t.Helper()
	if got := took(f); got != want {
		t.Errorf("took %v, want %v", got, want)
	}
}

// wantOver checks that the lease is over, in every way in which it can be asked; of whatever cause if that is nil.
func wantOver(t testing.TB, l *redlock.Lease, cause error) {
	t.Helper()
	if v := l.Validity(); v != 0 {
		t.Errorf("validity %v of a lease that is over", v)
	}
	if u := l.Until(); u.After(time.Now()) {
		t.Errorf("deadline %v ahead of a lease that is over", time.Until(u))
	}
	select {
	case <-l.Context().Done():
		if c := context.Cause(l.Context()); cause != nil && !errors.Is(c, cause) {
			t.Errorf("cause %v, want %v", c, cause)
		}
	default:
		t.Error("the context of a lease that is over is not done")
	}
}

// wantHeld checks that the lease is held, and for how long yet.
func wantHeld(t testing.TB, l *redlock.Lease, validity time.Duration) {
	t.Helper()
	if v := l.Validity(); v != validity {
		t.Errorf("validity %v, want %v", v, validity)
	}
	if u := time.Until(l.Until()); u != validity {
		t.Errorf("deadline in %v, want %v", u, validity)
	}
	if err := l.Context().Err(); err != nil {
		t.Errorf("the context of a lease that is held: %v", err)
	}
}
