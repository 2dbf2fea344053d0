package quorum

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// maxInflightPerLock bounds the operations of one kind for one lock, so that a contended name leaves capacity for the
// others, both in this client and on the masters.
const maxInflightPerLock = 32

// errOverloaded is the error of every node if the caller gave up before its operation was admitted.
var errOverloaded = errors.New("overloaded: the request was not sent, because too many others were waiting for replies")

// admission bounds the operations in flight, in total and for each lock.
type admission struct {
	closed <-chan struct{}
	total  window

	// A cluster has a window for each shard instead, so that one that is full or hangs does not delay the others.
	cluster node.Cluster // may be nil
	shards  sync.Map     // of *window, by the result of ShardOf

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
	users atomic.Int32 // admitted or waiting; written under admission.mu

	freedSlots []int // of a semaphore, oldest first: see Claim.proposeSlot; guarded by admission.mu
}

// permit is the admission of one operation.
type permit struct {
	caller
	verdict
	share *lockShare // may be nil
}

// newAdmission returns an admission whose window keeps its greatest size unless votes are recorded.
func newAdmission(closed <-chan struct{}) *admission {
	return &admission{closed: closed, total: window{windowSize: newWindowSize()}, locks: map[lockClass]*lockShare{}}
}

// enter waits until req may be sent. If ok is true, pass the permit to leave afterwards. It is false if ctx is done,
// the engine drains, or the permit has the votes of an outage.
func (a *admission) enter(ctx context.Context, req *Request) (p permit, ok bool) {
	key := req.Keys[0].Lock
	w := a.windowFor(key)
	p.arrived, p.timeout, p.hasTicket = time.Now(), req.Timeout, req.Ticket != nil && !req.Ticket.New
	p.deadline, _ = ctx.Deadline()
	if !req.Fair { // the fast path: waiters for such a lock take turns anyway
		if p.verdict = w.tryEnter(p.caller); p.window != nil {
			return p, true
		}
	}
	if p.share = a.retain(lockClass{key, p.hasTicket}); req.Fair {
		p.fifo = p.share
	}
	if p.share.enter(ctx) {
		if p.verdict = w.enter(ctx, p.caller, a.closed); p.window != nil {
			return p, true
		}
		p.share.leave()
	}
	a.release(p.share)
	if p.outage == nil {
		select { // a caller that was turned away is near its deadline, which explains the failure best
		case <-ctx.Done():
			w.recordGiveUp(ctx, p.caller)
		case <-a.closed:
		}
	}
	return p, false
}

// leave ends an operation. One that its caller has abandoned keeps its place for another round trip, as the nodes have
// yet to run and undo it. Otherwise callers that give up at once could send without a limit.
func (a *admission) leave(ctx context.Context, p *permit, abandoned bool) {
	var delay time.Duration
	if abandoned {
		delay = p.window.recordGiveUp(ctx, p.caller)
	}
	p.window.leave(delay)
	if p.share != nil {
		p.share.leave()
		a.release(p.share)
	}
}

func (a *admission) windowFor(key string) *window {
	if a.cluster == nil {
		return &a.total
	}
	shard := a.cluster.ShardOf(key)
	if shard == nil {
		return &a.total
	}
	stored, ok := a.shards.Load(shard)
	if !ok {
		stored, _ = a.shards.LoadOrStore(shard, &window{windowSize: newWindowSize()})
	}
	w, _ := stored.(*window)
	return w
}

func (a *admission) retain(class lockClass) *lockShare {
	a.mu.Lock()
	defer a.mu.Unlock()
	share := a.locks[class]
	if share == nil {
		share = &lockShare{limiter: limiter{make(chan struct{}, maxInflightPerLock), a.closed}, class: class}
		a.locks[class] = share
	}
	share.users.Add(1)
	return share
}

func (a *admission) release(share *lockShare) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if share.users.Add(-1) == 0 {
		delete(a.locks, share.class)
	}
}

// notAdmitted returns the result of an operation that was not sent. outage has the votes of another attempt, or is nil.
func (e *Engine) notAdmitted(outage []node.Vote) Result {
	r := e.newRound()
	for i := range r.calls {
		v := node.NotSent(errOverloaded)
		if outage != nil { // only its errors apply to this lock
			v = node.NotSent(cmp.Or(outage[i].Err, ErrNotAwaited))
		}
		r.calls[i].Preset(v)
		r.countVote(node.Unknown)
	}
	res := r.result(outage == nil)
	res.Unsent = true
	return res
}
