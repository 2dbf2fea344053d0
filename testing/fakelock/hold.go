package fakelock

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
)

const (
	// blockerTTL is how long somebody else's lock stays on a master after the code has last asked for it.
	blockerTTL = time.Minute
	// maxBlockers is the maximum number of permits that somebody else takes, one by one.
	maxBlockers = 20
	// probeName is the lock that New inspects to learn the key prefix.
	probeName = "fakelock probe"
)

// Hold lets somebody else hold the name until you call Free. That blocks every kind of lock with this name: the mutex,
// every group that contains it, all permits of a semaphore, and both sides of a read-write lock. TryAcquire fails with
// an error that matches redlock.ErrNotAcquired, Acquire waits, and Inspect reports the other holder. List reports
// the name as a mutex, and also as any other kind of lock that your code has just asked for.
//
// If your code holds the lock already, it keeps it. After its release somebody else gets the lock, unless your code is
// waiting for it. If your code never asks for the name, the test's log says so.
func (f *Fake) Hold(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.blocked[name] = true
}

// Free ends Hold. It also ends what is left of a minimum hold (redlock.WithMinHold). Those who wait for the lock get it
// at once. If your code holds the lock, it keeps it: to end that, use Lose.
func (f *Fake) Free(name string) { f.free(name) }

// FreeAll calls Free for all names.
func (f *Fake) FreeAll() { f.free() }

// free ends Hold for the names, or for all names if there are none. It removes somebody else's locks and tickets, and
// what is left of minimum holds.
func (f *Fake) free(names ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for name := range f.blocked {
		if len(names) == 0 || slices.Contains(names, name) {
			f.blocked[name] = false
		}
	}
	for _, l := range f.requestedLocks(names...) {
		for _, n := range f.nodes {
			minHold := blockerOp(node.Verify, node.Mutex, l.keys, 0)
			if v := n.master.Run(minHold); strings.HasPrefix(v.Holder, node.ReleasedPrefix) {
				minHold.Kind, minHold.Holder = node.Release, v.Holder
				n.master.Run(minHold)
			}
			f.releaseBlockers(n.master, l)
		}
		delete(f.blockers, l.name)
	}
}

// releaseBlockers removes the holders and tickets that Hold has placed on m. The caller holds mu.
func (f *Fake) releaseBlockers(m *memnode.Master, l lock) {
	for p, count := range f.blockers[l.name] {
		for i := range count {
			m.Run(blockerOp(node.Release, p, l.keys, i))
		}
		if p == node.Writer {
			m.Run(blockerOp(node.Leave, p, l.keys, 0))
		}
	}
}

// blockedKeys returns the mutex keys of the names for which Hold is in effect.
func (f *Fake) blockedKeys() (keys []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for name, blocked := range f.blocked {
		if blocked && f.prefix != nil {
			keys = append(keys, *f.prefix+name)
		}
	}
	return keys
}

// recordInspected adds inspected locks to f.locks. The call hook does not report Inspect, so their names are derived
// from their keys. The first call is the probe from New, which reveals the key prefix. The caller holds mu.
func (f *Fake) recordInspected(keys []node.Keys) {
	if f.prefix == nil {
		f.prefix = new(strings.TrimSuffix(keys[0].Lock, probeName))
	}
	for _, k := range keys {
		if name := strings.TrimPrefix(k.Lock, *f.prefix); name != probeName {
			f.locks[k.Lock] = lock{name, k}
		}
	}
}

// applyHolds runs before each request op of the code. It lets somebody else take the names that were passed to Hold. Only
// now the kind of lock is known. It returns the request that goes on to the master.
func (f *Fake) applyHolds(m *memnode.Master, op *node.Op) *node.Op {
	f.mu.Lock()
	defer f.mu.Unlock()
	if op.Kind == node.Inspect {
		f.recordInspected(op.Keys)
	}
	for i := range op.Keys {
		if !f.blocked[f.locks[op.Keys[i].Lock].name] {
			continue
		}
		if op.Permits > maxBlockers {
			// Somebody else has only the first permits. So the client may ask only for these, and finds them taken.
			capped := *op
			capped.Permits, op = maxBlockers, &capped
		}
		f.placeBlockers(m, op, op.Keys[i])
	}
	return op
}

// placeBlockers lets somebody else acquire all that is free of what op asks for, and keep what they have. The caller holds mu.
func (f *Fake) placeBlockers(m *memnode.Master, op *node.Op, keys node.Keys) {
	p := op.Primitive
	if p == node.Reader {
		p = node.Writer // a reader would let others read too
	}
	name, count := f.locks[keys.Lock].name, max(1, op.Permits)
	if f.blockers[name] == nil {
		f.blockers[name] = map[node.Primitive]int{}
	}
	f.blockers[name][p] = max(f.blockers[name][p], count)
	for i := range count {
		blocker := blockerOp(node.Extend, p, keys, i)
		blocker.Permits = op.Permits
		if m.Run(blocker).Verdict != node.Granted {
			blocker.Kind = node.Acquire
			m.Run(blocker)
		}
	}
}

// blockerOp is a request of somebody else, by the i-th of their holders. The holder has the same id on all masters.
// Otherwise the client would think that several callers try at the same moment, and try again.
func blockerOp(kind node.Kind, p node.Primitive, keys node.Keys, i int) *node.Op {
	op := &node.Op{
		Kind: kind, Primitive: p, Keys: []node.Keys{keys.For(p)}, Slot: -1,
		Holder: fmt.Sprintf("somebody else %d", i), TTL: blockerTTL, Retain: blockerTTL,
	}
	if p == node.Writer && kind != node.Release { // while it waits for readers to end, no new ones get in
		op.Ticket = &node.Ticket{Waiter: op.Holder, Settled: true}
	}
	return op
}

// ResetQueues removes everybody who waits for the names, or for any name if there are none. Use it after an outage:
// waiters that gave up meanwhile hold up the others for up to 3 s. Those that still wait come back within a second, to
// the same place in line.
func (f *Fake) ResetQueues(names ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, l := range f.requestedLocks(names...) {
		for _, p := range []node.Primitive{node.Mutex, node.Semaphore, node.Writer} { // readers wait with writers
			keys := l.keys.For(p)
			for _, n := range f.nodes {
				n.master.Evict(keys.Line)
				n.master.Evict(keys.Seats)
				n.master.Evict(keys.Next)
			}
		}
	}
}

// requestedLocks returns the locks with these names that the code has requestedLocks for, or all if there are no names. The caller holds
// mu.
func (f *Fake) requestedLocks(names ...string) (found []lock) {
	for _, l := range f.locks {
		if len(names) == 0 || slices.Contains(names, l.name) {
			found = append(found, l)
		}
	}
	return found
}
