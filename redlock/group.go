package redlock

import (
	"context"
	"slices"

	"github.com/redquorum/locks/internal/node"
)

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
