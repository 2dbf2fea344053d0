package locktest

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"testing"

	"github.com/redquorum/locks/redlock"
)

// A Factory returns a handle on a fixed lock.
type Factory = func(c *redlock.Client, opts ...redlock.Option) redlock.Locker

// A Resumer is a lock whose leases can be detached.
type Resumer interface {
	redlock.Locker
	// Resume takes over a detached lock.
	Resume(ctx context.Context, handle string) (*redlock.Lease, error)
}

// ExclusiveKinds has a factory for every exclusive primitive. All of them lock the name "a".
var ExclusiveKinds = map[string]Factory{
	"mutex": func(c *redlock.Client, o ...redlock.Option) redlock.Locker { return c.Mutex("a", o...) },
	"fair": func(c *redlock.Client, o ...redlock.Option) redlock.Locker {
		return c.Mutex("a", append(o, redlock.WithFair(true))...)
	},
	"group": func(c *redlock.Client, o ...redlock.Option) redlock.Locker { return c.Group([]string{"a", "b"}, o...) },
	"fair group": func(c *redlock.Client, o ...redlock.Option) redlock.Locker {
		return c.Group([]string{"a", "b"}, append(o, redlock.WithFair(true))...)
	},
	"one permit": func(c *redlock.Client, o ...redlock.Option) redlock.Locker { return c.Semaphore("a", 1, o...) },
	"writer":     func(c *redlock.Client, o ...redlock.Option) redlock.Locker { return c.RWMutex("a", o...).Writer() },
}

// AllKinds returns a factory for every primitive, including the shared ones.
func AllKinds() map[string]Factory {
	kinds := maps.Clone(ExclusiveKinds)
	kinds["reader"] = func(c *redlock.Client, o ...redlock.Option) redlock.Locker { return c.RWMutex("a", o...).Reader() }
	kinds["three permits"] = func(c *redlock.Client, o ...redlock.Option) redlock.Locker { return c.Semaphore("a", 3, o...) }
	return kinds
}

// FairKinds lists the keys of [ExclusiveKinds] that serve waiters in FIFO order.
var FairKinds = []string{"fair", "fair group", "one permit", "writer"}

// ConflictingPairs returns pairs of mutually exclusive locks, fewer with -short.
func ConflictingPairs() map[string][2]func(c *redlock.Client, o ...redlock.Option) redlock.Locker {
	pairs := map[string][2]Factory{}
	for _, kind := range SelectedKinds() {
		newLock := ExclusiveKinds[kind]
		pairs[kind] = [2]Factory{newLock, newLock}
	}
	reader := AllKinds()["reader"]
	pairs["reader before a writer"] = [2]Factory{reader, ExclusiveKinds["writer"]}
	pairs["writer before a reader"] = [2]Factory{ExclusiveKinds["writer"], reader}
	return pairs
}

// RunEachKind calls [Run] in a parallel subtest for each of [SelectedKinds].
func RunEachKind(t *testing.T, n int, f func(t *testing.T, cl *Cluster, newLock Factory)) {
	t.Helper()
	runKinds(t, SelectedKinds(), n, f)
}

// RunMainKinds is [RunEachKind] for costly tests. Unless REDLOCK_LONG is set, three kinds stand for all: an unfair
// lock, a fair one with several names, and one that uses the scripts for shared locks.
func RunMainKinds(t *testing.T, n int, f func(t *testing.T, cl *Cluster, newLock Factory)) {
	t.Helper()
	runKinds(t, Size(SelectedKinds(), []string{"mutex", "fair group", "one permit"}), n, f)
}

func runKinds(t *testing.T, kinds []string, n int, f func(t *testing.T, cl *Cluster, newLock Factory)) {
	t.Helper()
	for _, kind := range kinds {
		t.Run(kind+strconv.Itoa(n), func(t *testing.T) {
			t.Parallel()
			Run(t, n, func(t *testing.T, cl *Cluster) { f(t, cl, ExclusiveKinds[kind]) })
		})
	}
}

// SelectedKinds returns the keys of [ExclusiveKinds]. With -short, one unfair and one fair kind stand for all.
func SelectedKinds() []string {
	if testing.Short() {
		return []string{"mutex", "one permit"}
	}
	return slices.Sorted(maps.Keys(ExclusiveKinds))
}
