package quorum

import (
	"context"
	"sync"
)

// maxInflightPerLock bounds the operations of one kind for one lock, so that a contended name leaves capacity for the
// others, both in this client and on the masters.
const maxInflightPerLock = 32

// admission bounds the operations in flight, in total and for each lock.
type admission struct {
	total limiter
	// These bound how many of each class wait for total, so that the classes share it evenly. Otherwise a waiter's
	// ticket could expire behind new callers (I8).
	newCallers, queued limiter

	mu    sync.Mutex
	locks map[lockClass]*lockShare
}

// lockClass separates waiters that are in a lock's queue from new callers, which must not delay them.
type lockClass struct {
	key    string
	queued bool
}

// lockShare limits the operations of one lockClass.
type lockShare struct {
	limiter
	class lockClass
	users int // admitted or waiting; guarded by admission.mu

	freedSlots []int // of a semaphore, oldest first: see Claim.proposeSlot; guarded by admission.mu
}

func newAdmission(closed <-chan struct{}) *admission {
	return &admission{
		total: newLimiter(closed), newCallers: newLimiter(closed), queued: newLimiter(closed),
		locks: map[lockClass]*lockShare{},
	}
}

// enter waits until req may be sent. If ok is true, pass share to leave afterwards. It is false if ctx is done or the
// engine drains first.
func (a *admission) enter(ctx context.Context, req *Request) (share *lockShare, ok bool) {
	if !req.Fair && a.total.tryEnter() { // the fast path: waiters for such a lock take turns anyway
		return nil, true
	}
	share = a.retain(lockClass{req.Keys[0].Lock, req.Ticket != nil && !req.Ticket.New})
	waiting := a.newCallers
	if share.class.queued {
		waiting = a.queued
	}
	if share.enter(ctx) {
		if waiting.enter(ctx) {
			defer waiting.leave()
			if a.total.enter(ctx) {
				return share, true
			}
		}
		share.leave()
	}
	a.release(share)
	return nil, false
}

func (a *admission) leave(share *lockShare) {
	a.total.leave()
	if share != nil {
		share.leave()
		a.release(share)
	}
}

func (a *admission) retain(class lockClass) *lockShare {
	a.mu.Lock()
	defer a.mu.Unlock()
	share := a.locks[class]
	if share == nil {
		share = &lockShare{limiter: limiter{make(chan struct{}, maxInflightPerLock), a.total.closed}, class: class}
		a.locks[class] = share
	}
	share.users++
	return share
}

func (a *admission) release(share *lockShare) {
	a.mu.Lock()
	defer a.mu.Unlock()
	share.users--
	if share.users == 0 {
		delete(a.locks, share.class)
	}
}
