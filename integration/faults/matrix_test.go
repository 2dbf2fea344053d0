// Package faults_test tries every fault on some or most of the masters, and checks what happens to every kind of lock.
package faults_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/integration/internal/masters"
	"github.com/redquorum/locks/redlock"
)

// promise is what happens to locks while masters have a fault. After that, everything must work again.
type promise string

const (
	works    promise = "works"
	kept     promise = "held only"
	lost     promise = "stops"
	replaced promise = "new only"
)

const (
	longest = 20 * time.Second // TTL, and so how long a master is silent that may have forgotten locks
	short   = 3 * time.Second  // TTL of leases that will be lost
)

// fault is something that can happen to a master. If it happens to a minority, nobody notices.
type fault struct {
	name       string
	start      func(tb testing.TB, n int) []*masters.Master // default: masters.Start
	begin, end func(m *masters.Master)
	then       func(m *masters.Master) // follows begin on all of them, so that no lease is repaired in between
	most       promise                 // if most masters have it
	only       promise                 // if there is only one master, with default settings; default: most
	shared     promise                 // for readers and writers, if most masters have it; default: most
	forgets    bool                    // the master is silent after it
}

var faults = []fault{
	{name: "paused", begin: (*masters.Master).Pause, end: (*masters.Master).Resume, most: lost},
	{name: "killed", begin: (*masters.Master).Kill, end: (*masters.Master).Restart, most: lost, forgets: true},
	{
		name: "restarted without its data", begin: (*masters.Master).Kill, then: (*masters.Master).Restart, end: func(*masters.Master) {},
		most: lost, only: works, forgets: true,
	},
	{name: "cut off from the network", start: masters.Reach, begin: (*masters.Master).Disconnect, end: (*masters.Master).Connect, most: lost},
	{
		name: "answers 100 ms late", start: masters.Reach, begin: func(m *masters.Master) { m.Delay(100 * time.Millisecond) }, end: (*masters.Master).Heal,
		most: works,
	},
	{name: "answers are cut off", start: masters.Reach, begin: (*masters.Master).CutReplies, end: (*masters.Master).Heal, most: lost},
	{
		name: "has no memory left", begin: (*masters.Master).Fill, end: (*masters.Master).Empty,
		most: kept, shared: works, // Redis lets a script go on if it has written something, even if this changed nothing
	},
	{name: "busy with a script", begin: (*masters.Master).Occupy, end: (*masters.Master).Interrupt, most: lost},
	{name: "forbids scripts", begin: (*masters.Master).Forbid, end: (*masters.Master).Allow, most: lost},
	{
		name: "replaced by its replica (planned failover)", start: masters.StartWatched, begin: func(m *masters.Master) { m.Failover(); m.Kill() }, end: func(*masters.Master) {},
		most: kept, only: works, forgets: true,
	},
	{name: "has a hung Sentinel", start: masters.StartWatched, begin: (*masters.Master).PauseSentinel, end: (*masters.Master).ResumeSentinel, most: works},
}

// spread is how many of the masters have a fault.
type spread struct {
	ill, of int
	guarded bool // the restart guard is on
}

func (s spread) String() string {
	if !s.guarded {
		return fmt.Sprintf("%d of %d, default settings", s.ill, s.of)
	}
	return fmt.Sprintf("%d of %d", s.ill, s.of)
}

func (s spread) most() bool { return 2*s.ill > s.of }

var spreads = []spread{{1, 3, true}, {2, 5, true}, {2, 3, true}, {3, 5, true}, {1, 1, true}, {1, 1, false}}

func (f fault) promise(primitive string, s spread) promise {
	switch {
	case !s.most():
		return works
	case f.shared != "" && (primitive == "reader" || primitive == "writer"):
		return f.shared
	case !s.guarded && f.only != "":
		return f.only
	default:
		return f.most
	}
}

type lock func(c *redlock.Client, name string, opts ...redlock.Option) redlock.Locker

func writer(c *redlock.Client, name string, opts ...redlock.Option) redlock.Locker {
	return c.RWMutex(name, opts...).Writer()
}

var primitives = []struct {
	name  string
	lock  lock
	rival lock // a lock that excludes it under the same name; default: lock
}{
	{name: "mutex", lock: func(c *redlock.Client, name string, opts ...redlock.Option) redlock.Locker {
		return c.Mutex(name, opts...)
	}},
	{name: "fair mutex", lock: func(c *redlock.Client, name string, opts ...redlock.Option) redlock.Locker {
		return c.Mutex(name, append(opts, redlock.WithFair(true))...)
	}},
	{name: "group", lock: func(c *redlock.Client, name string, opts ...redlock.Option) redlock.Locker {
		return c.Group([]string{name, name + " too"}, opts...)
	}},
	{name: "semaphore", lock: func(c *redlock.Client, name string, opts ...redlock.Option) redlock.Locker {
		return c.Semaphore(name, 1, opts...)
	}},
	{name: "reader", rival: writer, lock: func(c *redlock.Client, name string, opts ...redlock.Option) redlock.Locker {
		return c.RWMutex(name, opts...).Reader()
	}},
	{name: "writer", lock: writer},
}

// TestFaults tries the faults that take only seconds. If REDLOCK_FAULTS names a file, it tries all of them, and writes
// into the file what happened to the locks: make soak does this.
func TestFaults(t *testing.T) {
	file := os.Getenv("REDLOCK_FAULTS")
	seen := &table{}
	if file != "" {
		t.Cleanup(func() { seen.write(t, file) })
	}
	for _, f := range faults {
		for _, s := range spreads {
			if file == "" && (s.of != 3 || s.most() && f.forgets) {
				continue
			}
			t.Run(f.name+"/"+s.String(), func(t *testing.T) {
				t.Parallel()
				play(t, f, s, seen)
			})
		}
	}
}

// play lets some masters have a fault while locks of all kinds are held. It checks what happens to these locks, and to
// new ones.
func play(t *testing.T, f fault, s spread, seen *table) {
	start := masters.Start
	if f.start != nil {
		start = f.start
	}
	all := start(t, s.of)
	var guard []redlock.ClientOption
	if s.guarded {
		guard = append(guard, redlock.WithRestartGuard(true))
	}
	c, ttl := open(t, all, f.promise("", s), guard...)
	held := make([]*redlock.Lease, len(primitives))
	for i, p := range primitives {
		held[i] = acquire(t, p.lock(c, p.name, redlock.WithTTL(ttl), redlock.WithAutoExtend(true)))
	}
	competitor, _ := open(t, all, works, guard...)
	if err := acquire(t, competitor.Mutex("connect")).Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, m := range all[:s.ill] {
		f.begin(m)
	}
	if f.then != nil {
		for _, m := range all[:s.ill] {
			f.then(m)
		}
	}
	var looks sync.WaitGroup
	for i, p := range primitives {
		looks.Go(func() {
			got := look(t.Context(), p.lock(c, "new "+p.name), held[i])
			if want := f.promise(p.name, s); got != want {
				t.Errorf("%s: %s; promised: %s", p.name, got, want)
			}
			seen.add(f.name, p.name, s, got)
		})
		if !s.most() {
			looks.Go(func() { compete(t, "contended "+p.name, p.lock, p.rival, c, competitor) })
		}
	}
	looks.Wait()
	for _, m := range all[:s.ill] {
		f.end(m)
	}
	for i, p := range primitives {
		if err := held[i].Release(t.Context()); err != nil && !errors.Is(err, redlock.ErrLeaseLost) {
			t.Errorf("%s: %v", p.name, err)
		}
		rival := p.lock
		if p.rival != nil {
			rival = p.rival
		}
		if err := acquire(t, rival(c, p.name)).Release(t.Context()); err != nil {
			t.Errorf("%s, afterwards: %v", p.name, err)
		}
	}
}

// open opens a client, and returns a TTL that is long enough. If the masters must answer, they get all the time that a
// slow machine may need.
func open(t *testing.T, all []*masters.Master, want promise, opts ...redlock.ClientOption) (c *redlock.Client, ttl time.Duration) {
	t.Helper()
	ttl, limit := longest, longest/4
	if want == lost || want == replaced {
		ttl, limit = short, short/6
	}
	clients := make([]*redis.Client, len(all))
	for i, m := range all {
		clients[i] = m.Client()
	}
	opts = append(opts, redlock.WithMaxTTL(longest), redlock.WithTTL(longest), redlock.WithNodeTimeout(limit),
		redlock.WithKeyPrefix(t.Name())) // tests may share masters
	c, err := redlock.New(clients, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c, ttl
}

func acquire(t *testing.T, l redlock.Locker) *redlock.Lease {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	lease, err := l.Acquire(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return lease
}

// look returns what happens to a new lock, and to one that is held.
func look(ctx context.Context, l redlock.Locker, held *redlock.Lease) promise {
	lease, err := l.TryAcquire(ctx)
	if err != nil && !errors.Is(err, redlock.ErrNoQuorum) {
		return promise("a new lock: " + err.Error())
	}
	if err == nil {
		_ = lease.Release(ctx)
	}
	granted := err == nil
	extended := held.Extend(ctx, held.Validity()) == nil
	if !extended {
		<-held.Context().Done()
		if cause := context.Cause(held.Context()); !errors.Is(cause, redlock.ErrLeaseLost) {
			return promise("a held lock: " + cause.Error())
		}
	}
	switch {
	case granted && extended:
		return works
	case granted:
		return replaced
	case extended:
		return kept
	default:
		return lost
	}
}
