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
func (q *releaseRetryQueue) add(rel *nodeRelease) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return false
	}
	q.pending = append(q.pending, rel)
	q.responsive = false
	if len(q.pending) == 1 {
		q.scheduleRetry()
	}
	return true
}

// markResponsive notes that the node has markResponsive a repeated withdrawal.
func (q *releaseRetryQueue) markResponsive() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.responsive = true
	if len(q.pending) > 0 {
		q.scheduleRetry()
	}
}

// scheduleRetry sets the timer. The caller holds mu.
func (q *releaseRetryQueue) scheduleRetry() {
	if q.timer == nil {
		q.timer = time.AfterFunc(releaseRetryInterval, q.retry)
	} else {
		q.timer.Reset(releaseRetryInterval)
	}
}

// retry repeats withdrawals: one, or a crowd if the node answers.
func (q *releaseRetryQueue) retry() {
	q.mu.Lock()
	q.dropExpired()
	n := min(1, len(q.pending))
	if q.responsive {
		n = min(maxInflight, len(q.pending))
	}
	due := slices.Clone(q.pending[:n])
	q.pending = slices.Delete(q.pending, 0, n)
	if len(q.pending) > 0 {
		q.scheduleRetry()
	}
	q.mu.Unlock()
	resendAll(due)
}

// dropExpired drops withdrawals that have expired or are too many. The caller holds mu.
func (q *releaseRetryQueue) dropExpired() {
	now, kept := time.Now(), 0
	q.pending = slices.DeleteFunc(q.pending, func(rel *nodeRelease) bool {
		if kept == maxPendingReleases || rel.isExpired(now) {
			rel.claim.engine.EndOp()
			return true
		}
		kept++
		return false
	})
}

// close repeats all withdrawals. From then on, no more are remembered.
func (q *releaseRetryQueue) close() {
	q.mu.Lock()
	due := q.pending
	q.pending, q.closed = nil, true
	q.mu.Unlock()
	resendAll(due)
}

func resendAll(due []*nodeRelease) {
	for _, rel := range due {
		rel.resend()
	}
}
