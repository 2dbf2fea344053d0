package demo

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/redquorum/locks/redlock"
)

// worker repeatedly acquires a random lock and writes to the store.
type worker struct {
	name   string
	pauses bool // simulates a process pause after every job
	client *redlock.Client
	store  *store
	ledger *ledger
}

// run runs jobs until ctx is done.
func (w *worker) run(ctx context.Context) {
	defer func() { _ = w.client.Close() }() // unreleased locks expire
	for sleep(ctx, rand.N(200*time.Millisecond)) {
		w.runJob(ctx, lockNames[rand.N(len(lockNames))])
	}
}

// runJob acquires a lock, writes to the store while the job and the lease last, and releases the lock.
func (w *worker) runJob(ctx context.Context, name string) {
	job, extends := w.nextJob()
	lease, err := w.client.Mutex(name, redlock.WithAutoExtend(extends)).Acquire(ctx)
	if err != nil {
		return // try another lock
	}
	defer func() { _ = lease.Release(ctx) }() // on failure, the lock expires
	h := hold{name: name, worker: w.name, token: lease.Token(), first: w.ledger.now()}
	if lease.Validity() == 0 {
		return // the lease has already ended
	}
	h.last = h.first
	w.ledger.beginHold(h)
	for at := h.first; at < h.first+job && lease.Validity() > 0 && ctx.Err() == nil; at = w.ledger.now() {
		h.last = at
		if !w.write(h, lease) {
			break
		}
		sleep(lease.Context(), 5*time.Millisecond)
	}
	w.ledger.endHold(h)
	if w.pauses {
		w.writeAfterPause(ctx, h, lease)
	}
}

// nextJob picks the duration of a job and whether its lease is renewed.
func (w *worker) nextJob() (duration time.Duration, extends bool) {
	switch chance := rand.N(20); {
	case chance > 1, w.pauses:
		return rand.N(100 * time.Millisecond), false
	case chance == 1:
		return ttl + ttl/5, true // longer than a lease without extension
	default:
		return 3 * ttl, false // until the lease ends
	}
}

// writeAfterPause simulates a process pause between the lease check and the write. No lock can prevent the resulting
// stale write; only fencing rejects it.
func (w *worker) writeAfterPause(ctx context.Context, h hold, lease *redlock.Lease) {
	w.ledger.logf("%s is paused while it holds %s", w.name, h.name)
	if !sleep(ctx, 2*ttl) {
		return
	}
	outcome := "refused"
	if w.write(h, lease) {
		outcome = "accepted"
	}
	w.ledger.logf("%s wakes up and writes to %s with its old token: %s", w.name, h.name, outcome)
	sleep(ctx, 3*ttl)
}

// write reports whether the store has accepted the write.
func (w *worker) write(h hold, lease *redlock.Lease) bool {
	before, err := w.store.put(h)
	if err != nil {
		w.ledger.recordRefused(h, lease.Validity() > 0)
		return false
	}
	w.ledger.recordAccepted(h, before)
	return true
}
