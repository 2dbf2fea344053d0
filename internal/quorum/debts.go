package quorum

import (
	"slices"
	"sync"
	"time"
)

const (
	// retryPause is the time between two withdrawals from a node that does not answer.
	retryPause = 100 * time.Millisecond
	// mostOwed limits how many withdrawals are remembered for one node. Locks beyond that stay there until they expire.
	mostOwed = 50_000
)

// debts are the withdrawals to which one node has given no usable answer. Until it answers, it gets one of them at a
// time. Then it gets the others too.
type debts struct {
	mu     sync.Mutex
	owed   []*withdrawal
	timer  *time.Timer // runs while there are debts
	well   bool        // the node has answered the last withdrawal
	closed bool
}

// add remembers a withdrawal that was not answered. It returns false if the debts are closed.
func (d *debts) add(w *withdrawal) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return false
	}
	d.owed = append(d.owed, w)
	d.well = false
	if len(d.owed) == 1 {
		d.wait()
	}
	return true
}

// answered notes that the node has answered a repeated withdrawal.
func (d *debts) answered() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.well = true
	if len(d.owed) > 0 {
		d.wait()
	}
}

// wait sets the timer. The caller holds mu.
func (d *debts) wait() {
	if d.timer == nil {
		d.timer = time.AfterFunc(retryPause, d.pay)
	} else {
		d.timer.Reset(retryPause)
	}
}

// pay repeats withdrawals: one, or a crowd if the node answers.
func (d *debts) pay() {
	d.mu.Lock()
	d.forgive()
	n := min(1, len(d.owed))
	if d.well {
		n = min(crowd, len(d.owed))
	}
	due := slices.Clone(d.owed[:n])
	d.owed = slices.Delete(d.owed, 0, n)
	if len(d.owed) > 0 {
		d.wait()
	}
	d.mu.Unlock()
	repeat(due)
}

// forgive drops withdrawals that have expired or are too many. The caller holds mu.
func (d *debts) forgive() {
	now, kept := time.Now(), 0
	d.owed = slices.DeleteFunc(d.owed, func(w *withdrawal) bool {
		if kept == mostOwed || w.expired(now) {
			w.claim.engine.EndOp()
			return true
		}
		kept++
		return false
	})
}

// close repeats all withdrawals. From then on, no more are remembered.
func (d *debts) close() {
	d.mu.Lock()
	due := d.owed
	d.owed, d.closed = nil, true
	d.mu.Unlock()
	repeat(due)
}

func repeat(due []*withdrawal) {
	for _, w := range due {
		w.again()
	}
}
