package quorum

import (
	"slices"
	"sync"
	"time"
)

const (
	// releaseRetryInterval is the time between two withdrawals from a node that does not answer.
	releaseRetryInterval = 100 * time.Millisecond
	// maxPendingReleases limits how many withdrawals are remembered for one node. Locks beyond that stay there until they expire.
	maxPendingReleases = 50_000
)

// releaseRetryQueue are the withdrawals to which one node has given no usable answer. Until it answers, it gets one of them at a
// time. Then it gets the others too.
type releaseRetryQueue struct {
	mu         sync.Mutex
	pending    []*nodeRelease
	timer      *time.Timer // runs while there are debts
	responsive bool        // the node has answered the last withdrawal
	closed     bool
}

// add remembers a withdrawal that was not answered. It returns false if the debts are closed.
func (d *releaseRetryQueue) add(w *nodeRelease) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return false
	}
	d.pending = append(d.pending, w)
	d.responsive = false
	if len(d.pending) == 1 {
		d.scheduleRetry()
	}
	return true
}

// markResponsive notes that the node has markResponsive a repeated withdrawal.
func (d *releaseRetryQueue) markResponsive() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.responsive = true
	if len(d.pending) > 0 {
		d.scheduleRetry()
	}
}

// scheduleRetry sets the timer. The caller holds mu.
func (d *releaseRetryQueue) scheduleRetry() {
	if d.timer == nil {
		d.timer = time.AfterFunc(releaseRetryInterval, d.retry)
	} else {
		d.timer.Reset(releaseRetryInterval)
	}
}

// retry repeats withdrawals: one, or a crowd if the node answers.
func (d *releaseRetryQueue) retry() {
	d.mu.Lock()
	d.dropExpired()
	n := min(1, len(d.pending))
	if d.responsive {
		n = min(maxInflight, len(d.pending))
	}
	due := slices.Clone(d.pending[:n])
	d.pending = slices.Delete(d.pending, 0, n)
	if len(d.pending) > 0 {
		d.scheduleRetry()
	}
	d.mu.Unlock()
	resendAll(due)
}

// dropExpired drops withdrawals that have expired or are too many. The caller holds mu.
func (d *releaseRetryQueue) dropExpired() {
	now, kept := time.Now(), 0
	d.pending = slices.DeleteFunc(d.pending, func(w *nodeRelease) bool {
		if kept == maxPendingReleases || w.isExpired(now) {
			w.claim.engine.EndOp()
			return true
		}
		kept++
		return false
	})
}

// close repeats all withdrawals. From then on, no more are remembered.
func (d *releaseRetryQueue) close() {
	d.mu.Lock()
	due := d.pending
	d.pending, d.closed = nil, true
	d.mu.Unlock()
	resendAll(due)
}

func resendAll(due []*nodeRelease) {
	for _, w := range due {
		w.resend()
	}
}
