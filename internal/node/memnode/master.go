package memnode

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/script"
)

// Master is an in-memory Redis master with fault injection. Each client connects through its own [Node], which embeds
// the Master. Its methods are safe for concurrent use.
type Master struct {
	name string

	mu            sync.Mutex // also guards the master's nodes and subscriptions
	store         *store
	clock         clock
	delay         time.Duration // of a round trip
	cost          time.Duration // the time that one operation occupies the master
	busyUntil     time.Time     // when it has run all that was sent to it
	frozen        bool
	down          error  // the error for every call while stopped; otherwise nil
	checkedKey    string // the record key of the last Check on this process
	nodes         map[*Node]bool
	subscriptions map[*subscription]bool
}

// NewMaster returns a running, empty master.
func NewMaster(name string) *Master {
	m := &Master{name: name, nodes: map[*Node]bool{}, subscriptions: map[*subscription]bool{}}
	now := time.Now()
	m.clock = clock{real: now, shown: now, rate: 1}
	m.store = &store{keys: map[string]entry{}, purgeAt: minPurgeSize, publish: m.publish}
	m.startProcess()
	return m
}

// String returns the master's name.
func (m *Master) String() string { return m.name }

// RunID returns the ID of the master's process, or "" while it is stopped.
func (m *Master) RunID() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.down != nil {
		return ""
	}
	return m.store.runID
}

// Stop kills the master, like SIGKILL: calls in flight are lost and new calls fail. The keys survive, as with
// appendfsync always.
func (m *Master) Stop() {
	m.mu.Lock()
	m.down = errStopped
	var lost []*inflightCall
	for n := range m.nodes {
		lost = append(lost, n.takeInflight()...)
	}
	m.setSubscriptionState(errStopped)
	m.mu.Unlock()
	answerLost(lost)
}

// Start restarts a stopped master. It gets a new run_id, which no longer matches its restart record.
func (m *Master) Start() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.down != nil {
		m.startProcess()
	}
	m.down = nil
	m.setSubscriptionState(nil)
}

// startProcess resets the per-process state. The caller holds mu.
func (m *Master) startProcess() {
	m.checkedKey = ""
	m.store.runID, m.store.started, m.store.dirty = fmt.Sprintf("%040x", processes.Add(1)), m.clock.now(), false
}

// processes makes run_ids unique across masters.
var processes atomic.Int64

// Disconnect resets all client connections, losing the calls and messages in flight. Clients reconnect immediately, and
// the master's state is unaffected.
func (m *Master) Disconnect() {
	m.mu.Lock()
	var lost []*inflightCall
	for n := range m.nodes {
		lost = append(lost, n.takeInflight()...)
	}
	for s := range m.subscriptions {
		s.queue = nil
	}
	m.setSubscriptionState(errConnLost)
	m.setSubscriptionState(m.down)
	m.mu.Unlock()
	answerLost(lost)
}

// Freeze suspends the master, like SIGSTOP. Calls sent meanwhile run after [Master.Thaw].
func (m *Master) Freeze() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.frozen = true
}

// Thaw resumes a frozen master.
func (m *Master) Thaw() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.frozen = false
	for n := range m.nodes {
		n.scheduleDelivery()
	}
}

// Delay sets the round-trip time, which is split evenly between the two directions.
func (m *Master) Delay(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.delay = d
}

// Capacity limits the master to that many operations per second, which it takes from all connections in order of
// arrival. 0 removes the limit.
func (m *Master) Capacity(perSecond int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cost = 0; perSecond > 0 {
		m.cost = time.Second / time.Duration(perSecond)
	}
}

// schedule returns when an operation that is sent now has run. The caller holds mu.
func (m *Master) schedule() time.Time {
	at := time.Now().Add(m.delay / 2)
	if m.cost > 0 {
		m.busyUntil = at.Add(max(0, m.busyUntil.Sub(at)) + m.cost)
		return m.busyUntil
	}
	return at
}

// Wipe removes all keys, like FLUSHALL or a restart without persistence.
func (m *Master) Wipe() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.store.keys, m.store.dirty = map[string]entry{}, true
}

// Establish makes a new master vote for clients with this key prefix, as if its first quarantine had ended.
func (m *Master) Establish(prefix string) {
	check := node.Op{Kind: node.Check, Guard: node.NewRestartGuard(prefix, time.Second, 0)}
	check.Resolution.Expected = m.Run(&check).Restart.Record
	m.Run(&check)
}

// Run executes op immediately on behalf of another client, bypassing delays and faults.
func (m *Master) Run(op *node.Op) node.Vote {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.run(op)
}

// run executes an operation that has arrived. The caller holds mu.
func (m *Master) run(op *node.Op) node.Vote { return m.runBatch([]*node.Op{op})[0] }

// runBatch executes a result of [script.NextBatch]. The caller holds mu.
func (m *Master) runBatch(ops []*node.Op) []node.Vote {
	switch op := ops[0]; {
	case op.Kind == node.Check:
		m.checkedKey = op.Guard.Record
	case op.Guard.Enabled() && m.checkedKey != op.Guard.Record: // redisnode does this check at login
		v := m.run(&node.Op{Kind: node.Check, Guard: op.Guard, Floor: cmp.Or(op.Floor, m.clock.now().UnixMicro())})
		if v.Restart != nil {
			op.Guard.Connected(v.Restart.Record)
		}
	}
	m.store.now = m.clock.now()
	failed := func(err error) node.Vote { return node.Failed(err, true) }
	reply, err := m.store.eval(ops)
	if err != nil {
		return slices.Repeat([]node.Vote{failed(err)}, len(ops))
	}
	votes := script.DecodeBatch(nil, ops, reply, failed)
	for i := range votes {
		votes[i].RunID = m.store.runID
	}
	return votes
}

// Evict removes key, as Redis may under memory pressure.
func (m *Master) Evict(key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.store.keys, key)
}

// Set writes a string key directly, as an unrelated application would.
func (m *Master) Set(key, value string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.store.put(key, entry{text: value})
}

// ClockRate sets the speed of the master's clock. At 1.01 it runs one percent fast; at 0 it stops.
func (m *Master) ClockRate(rate float64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.clock = clock{real: time.Now(), shown: m.clock.now(), rate: rate}
}

// ClockStep moves the master's clock by d.
func (m *Master) ClockStep(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.clock.shown = m.clock.shown.Add(d)
}

// Now returns the time on the master's clock.
func (m *Master) Now() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.clock.now()
}

// Keys returns the unexpired keys in unspecified order.
func (m *Master) Keys() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.store.now = m.clock.now()
	m.store.purge()
	return slices.Collect(maps.Keys(m.store.keys))
}

// Size returns the number of keys in memory. Some of them may have expired.
func (m *Master) Size() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.store.keys)
}

// clock is a master's wall clock.
type clock struct {
	real, shown time.Time // when the rate last changed
	rate        float64
}

func (c *clock) now() time.Time {
	return c.shown.Add(time.Duration(float64(time.Since(c.real)) * c.rate))
}
