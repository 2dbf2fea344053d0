package redlock

import (
	"context"
	"slices"

	"github.com/redquorum/locks/internal/node"
)

// Mutex is a lock that one can hold at a time. It is only a name and its options, so it costs little, and you can make
// a new one for each use. It is safe for concurrent use.
//
// Every Acquire returns a lease of its own. A mutex is not re-entrant: if you acquire it twice, the second call waits
// for the first lease to end.
type Mutex struct{ spec lockSpec }

// Mutex returns the lock called name, which is any 1 to 512 bytes. It does no I/O. If the name or an option is not
// acceptable, the first call of the mutex returns an error that matches ErrInvalid.
func (c *Client) Mutex(name string, opts ...Option) *Mutex {
	m := new(Mutex)
	m.spec.init(c, node.Mutex, []string{name}, opts)
	return m
}

// Acquire waits until it gets the lock, ctx ends, WithWait is reached, or the attempts of WithRetry are used up. It
// also waits through an outage. It only gives up if trying again cannot help, because most masters refuse the password,
// for example.
//
// On success a majority of the masters has granted the lock. Lease.Validity tells how long you have it. Its fencing
// token is greater than all earlier ones of the name. ctx only limits the wait: the lease goes on when ctx ends.
//
// On failure nothing stays locked, and the lease is nil. The error tells what ended the wait: it matches the error of
// ctx, ErrWaitExpired, ErrAttemptsExhausted or ErrClosed. It also tells what the last attempt met: ErrNotAcquired if
// somebody else held the lock, or ErrNoQuorum if too few masters answered. ErrInvalid, ErrWouldDeadlock and
// ErrNotFenced are returned without further attempts.
func (m *Mutex) Acquire(ctx context.Context) (*Lease, error) { return m.spec.acquire(ctx) }

// TryAcquire acquires the lock if it is free, and does not wait for a holder. If several callers try at once and a
// quorum is healthy, one of them gets it.
//
// It normally takes one round trip, or two if the masters have to agree on a token. [WithNodeTimeout] limits each. An
// attempt that fails on stale connections is repeated once. A split vote is retried for up to two node timeouts, and
// beyond that only while new competitors keep appearing, up to 20 node timeouts after the call.
//
// The result is that of Acquire. The error matches [ErrNotAcquired] if the lock is taken, and [ErrUndecided] as well
// if it was refused without evidence of that. It matches [ErrNoQuorum] if too few masters answered.
func (m *Mutex) TryAcquire(ctx context.Context) (*Lease, error) { return m.spec.tryAcquire(ctx) }

// Resume takes over the lock that [Lease.Detach] left in place. The new lease has its own holder id, a greater fencing
// token, and the full TTL and other options of m. Resume does not wait. No other caller has held the lock in between,
// provided that the detached lease would still be valid and no other attempt to resume it was rolled back.
//
// At most one Resume of a handle succeeds. Later ones, and those after the lock has expired, fail with [ErrLeaseLost].
// Of concurrent calls one normally wins. If they split the vote, all fail with ErrLeaseLost, and the lock is free by the
// end of its TTL at the latest. That error therefore does not prove that another process is doing the work.
//
// The error matches [ErrInvalid] if the handle is malformed or for another name or key prefix. After [ErrNoQuorum] or
// the error of ctx you may retry, but the handle is spent if the failed call reached a majority of the masters.
func (m *Mutex) Resume(ctx context.Context, handle string) (*Lease, error) {
	return m.spec.resume(ctx, handle)
}

// Inspect tells who holds the lock on each master, and how many wait for it. It changes nothing. It is for people: see
// [Status]. If fewer than a majority of the masters answer, you get both their answers and an error that matches
// ErrNoQuorum.
func (m *Mutex) Inspect(ctx context.Context) (*Status, error) { return m.spec.inspect(ctx) }

// ForceRelease takes the lock away from its holder, on all masters. The next in line gets it at once. This also works
// if the holder has died or uses another library, and for what is left of a minimum hold. holder is the [Holder.ID]
// from Inspect, the Lease.Holder, or the value of the lock's key.
//
// Only people should call this, not programs. A holder that is alive finds out when it extends its lease, or when that
// ends. Until then two may work at the same time, and only fencing tokens protect your data.
//
// It returns nil if the holder is gone from a majority of the masters. The error matches ErrReleased if no master knew
// the holder, and ErrNoQuorum if too few masters answered.
func (m *Mutex) ForceRelease(ctx context.Context, holder string) error {
	return m.spec.forceRelease(ctx, holder)
}

// Group is a lock on several names: you get all of them or none. While you hold it, nobody else can hold a mutex or a
// group with one of these names. Use it like a Mutex.
//
// By default a group can starve: it needs all its names to be free at once, which may never happen while other callers
// keep them busy. To prevent that, set [WithFair] on the group and on every lock that shares a name with it.
type Group struct{ spec lockSpec }

// Group returns a lock on all names. Their order does not matter, and callers whose groups overlap cannot deadlock. A
// name that is given twice counts once. A group needs as many round trips as a mutex.
//
// It does no I/O. The first call of the group returns an error that matches ErrInvalid if there are no names, if there
// are more than [MaxNames], or if a name or an option is not acceptable. If a master is a cluster, all names must be in
// the same slot.
func (c *Client) Group(names []string, opts ...Option) *Group {
	if len(names) == 0 {
		return &Group{lockSpec{client: c, err: invalidError("acquire", "", "a group needs at least one name")}}
	}
	names = slices.Clone(names)
	slices.Sort(names)
	names = slices.Compact(names)
	if len(names) > MaxNames {
		return &Group{lockSpec{client: c, err: invalidError("acquire", "", "the group has %d names, the maximum is %d", len(names), MaxNames)}}
	}
	g := new(Group)
	g.spec.init(c, node.Mutex, names, opts)
	return g
}

// Acquire waits until it holds all names, as Mutex.Acquire does for one.
//
// You get one lease for all of them. Its token is greater than all earlier ones of each name. If a majority of the
// masters has lost one of the names, the whole lease is lost, and the error says which name it was. If Acquire fails,
// nothing stays locked, and the votes of the error say which name somebody else held.
func (g *Group) Acquire(ctx context.Context) (*Lease, error) { return g.spec.acquire(ctx) }

// TryAcquire tries to get all names and does not wait, as Mutex.TryAcquire does for one.
func (g *Group) TryAcquire(ctx context.Context) (*Lease, error) { return g.spec.tryAcquire(ctx) }

// Resume takes over a detached group with the same names, as [Mutex.Resume] does.
func (g *Group) Resume(ctx context.Context, handle string) (*Lease, error) {
	return g.spec.resume(ctx, handle)
}

// Inspect tells who holds the names, as Mutex.Inspect does.
func (g *Group) Inspect(ctx context.Context) (*Status, error) { return g.spec.inspect(ctx) }

// ForceRelease takes the names away from a holder, as Mutex.ForceRelease does.
func (g *Group) ForceRelease(ctx context.Context, holder string) error {
	return g.spec.forceRelease(ctx, holder)
}
