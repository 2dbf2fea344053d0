package redlock

import (
	"context"
	"slices"

	"github.com/redquorum/locks/internal/node"
)

// Mutex is a distributed mutual exclusion lock. It holds only a name and options, so it is cheap to create one per use.
// It is safe for concurrent use.
//
// Each acquisition returns its own [Lease]. A Mutex is not reentrant: a second Acquire waits for the first lease to
// end, or fails with [ErrWouldDeadlock].
type Mutex struct{ spec lockSpec }

// Mutex returns the mutex with the given name, of 1 to [MaxNameLen] bytes. It does not block, but a lock that outlasts
// [WithMaxTTL] starts background checks of the masters. If the name or an option is invalid, the methods of the result
// fail with [ErrInvalid].
func (c *Client) Mutex(name string, opts ...Option) *Mutex {
	m := new(Mutex)
	m.spec.init(c, node.Mutex, []string{name}, opts)
	return m
}

// Acquire blocks until it holds the lock, ctx is done, or a limit of [WithWait] or [WithRetry] is reached. It retries
// through outages, but not after a permanent error, such as a majority of the masters rejecting the password. The
// check of [WithFence] may briefly outlast WithWait.
//
// On success a majority has granted the lock, and the caller must call [Lease.Release], usually with defer. ctx bounds only
// the wait, not the lease or its context. Unlike in [Do], the lease is not extended unless [WithAutoExtend] is set. Only an
// extension adds the masters that did not grant the lock, so until then a lease on a bare majority is lost with any one of
// its masters.
//
// On failure the lease is nil and partial grants are rolled back. The error matches what ended the wait (the context's
// error, [ErrWaitExpired], [ErrAttemptsExhausted] or [ErrClosed]) and the outcome of the last attempt, if any
// ([ErrNotAcquired] or [ErrNoQuorum]). [ErrInvalid], [ErrWouldDeadlock] and [ErrNotFenced] are not retried.
func (m *Mutex) Acquire(ctx context.Context) (*Lease, error) { return m.spec.acquire(ctx) }

// TryAcquire acquires the lock if it is free, and does not wait for a holder. If several callers try at once and a
// quorum is healthy, one of them gets it.
//
// It normally takes one round trip, or two if the masters have to agree on a token. [WithNodeTimeout] limits each. An
// attempt that fails on stale connections is repeated once. A split vote is retried for about two node timeouts plus
// ten round trips. If the masters are overloaded, the call first queues behind the client's other acquires, which only
// ctx limits.
//
// The result is that of Acquire. The error matches [ErrHeld] if the lock is taken, [ErrUndecided] if it was refused
// without evidence of that, and [ErrNoQuorum] if too few masters replied.
func (m *Mutex) TryAcquire(ctx context.Context) (*Lease, error) { return m.spec.tryAcquire(ctx) }

// Resume takes over the lock that [Lease.Detach] left in place. The new lease has its own holder ID, a greater fencing
// token, and the full TTL and other options of m. Resume does not wait, and succeeds at most once per handle. White
// space around the handle is ignored.
//
// The error matches [ErrLeaseLost] if the handle was used or the lock has expired, and [ErrHeld] as well if a majority
// of the masters names another holder. Neither proves that the work is done; see examples/handover. The error matches
// [ErrInvalid] if the handle is malformed, or for another name, kind of lock or key prefix. After [ErrNoQuorum] or the
// error of ctx the call may be retried.
//
// A call that fails after reaching the masters can spend the handle, as when concurrent calls split the vote; the lock
// is then free by the end of its TTL at the latest. Success proves that nobody else has held the lock in between only
// if the detached lease would still be valid and no attempt to resume it was rolled back, even within this call.
func (m *Mutex) Resume(ctx context.Context, handle string) (*Lease, error) {
	return m.spec.resume(ctx, handle)
}

// Inspect reports the lock's holders on each master and the number of waiters, without changing anything. If fewer than
// a majority of the masters reply, it returns both a partial [Status] and an error that matches [ErrNoQuorum].
func (m *Mutex) Inspect(ctx context.Context) (*Status, error) { return m.spec.inspect(ctx) }

// ForceRelease removes a holder from all masters and wakes the next waiter. It also works for a crashed holder, a lock
// taken by another library, and the remainder of a minimum hold. holder is a [Holder.ID], a [Lease.Holder], or the
// value of the lock's key.
//
// ForceRelease is meant for operators, as it breaks mutual exclusion: a live holder notices only when its lease is
// extended, verified or expires. Until then only fencing tokens protect the data.
//
// It returns nil if the holder is gone from a majority of the masters. The error matches [ErrReleased] if no master
// knew the holder, [ErrNoQuorum] if too few replied, and [ErrInvalid] if holder has over 4096 bytes.
func (m *Mutex) ForceRelease(ctx context.Context, holder string) error {
	return m.spec.forceRelease(ctx, holder)
}

// Group is a lock on several names that are acquired atomically: all or none. It excludes every [Mutex] and Group that
// shares a name with it. It is safe for concurrent use.
//
// By default a group can starve: it needs all its names to be free at once, which may never happen while other callers
// keep them busy. To prevent that, set [WithFair] on the group and on every lock that shares a name with it. A waiting
// group blocks the fair callers of all its names, so one that locks them one by one can deadlock with it.
type Group struct{ spec lockSpec }

// Group returns a lock on all of names. Order and duplicates are ignored, and overlapping groups cannot deadlock. A
// group takes as many round trips as a mutex.
//
// Like [Client.Mutex], Group does not block. The methods of the result fail with [ErrInvalid] if there are no names or
// more than [MaxNames], or if a name or option is invalid. If a master is a cluster, all names must share a hash slot.
func (c *Client) Group(names []string, opts ...Option) *Group {
	if len(names) == 0 {
		return &Group{lockSpec{client: c, err: invalidError("acquire", "", "a group needs at least one name")}}
	}
	names = slices.Clone(names)
	slices.Sort(names)
	names = slices.Compact(names)
	if len(names) > MaxNames {
		err := invalidError("acquire", "", "the group has %d names, the maximum is %d", len(names), MaxNames)
		return &Group{lockSpec{client: c, err: err}}
	}
	g := new(Group)
	g.spec.init(c, node.Mutex, names, opts)
	return g
}

// Acquire blocks until it holds all names. See [Mutex.Acquire].
//
// One lease covers the group. Its token exceeds the earlier tokens of every name, and it is lost, with an error that
// gives the name, if a majority of the masters loses any one. On failure no name stays locked, and the [Error]'s votes
// identify the contended name.
func (g *Group) Acquire(ctx context.Context) (*Lease, error) { return g.spec.acquire(ctx) }

// TryAcquire acquires all names if they are free. See [Mutex.TryAcquire].
func (g *Group) TryAcquire(ctx context.Context) (*Lease, error) { return g.spec.tryAcquire(ctx) }

// Resume takes over a detached group with the same names, as [Mutex.Resume] does.
func (g *Group) Resume(ctx context.Context, handle string) (*Lease, error) {
	return g.spec.resume(ctx, handle)
}

// Inspect reports who holds the names. See [Mutex.Inspect].
func (g *Group) Inspect(ctx context.Context) (*Status, error) { return g.spec.inspect(ctx) }

// ForceRelease removes a holder from the names. See [Mutex.ForceRelease].
func (g *Group) ForceRelease(ctx context.Context, holder string) error {
	return g.spec.forceRelease(ctx, holder)
}
