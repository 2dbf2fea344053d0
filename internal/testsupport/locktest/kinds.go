package locktest

import (
	"maps"
	"slices"
	"strconv"
	"testing"

	"github.com/redquorum/locks/redlock"
)

// A Factory returns a handle on a fixed lock.
type Factory = func(c *redlock.Client, opts ...redlock.Option) redlock.Locker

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

// FairKinds lists the keys of [ExclusiveKinds] that serve waiters in FIFO order.
var FairKinds = []string{"fair", "fair group", "one permit", "writer"}

// ConflictingPairs returns pairs of mutually exclusive locks, fewer with -short.
func ConflictingPairs() map[string][2]func(c *redlock.Client, o ...redlock.Option) redlock.Locker {
	pairs := map[string][2]Factory{}
	for _, kind := range SelectedKinds() {
		newLock := ExclusiveKinds[kind]
		pairs[kind] = [2]Factory{newLock, newLock}
	}
	reader := func(c *redlock.Client, o ...redlock.Option) redlock.Locker { return c.RWMutex("a", o...).Reader() }
	pairs["reader before a writer"] = [2]Factory{reader, ExclusiveKinds["writer"]}
	pairs["writer before a reader"] = [2]Factory{ExclusiveKinds["writer"], reader}
	return pairs
}

// RunEachKind calls [Run] in a parallel subtest for each of [ExclusiveKinds], or for two with -short.
func RunEachKind(t *testing.T, n int, f func(t *testing.T, cl *Cluster, newLock Factory)) {
	t.Helper()
	for _, kind := range SelectedKinds() {
		t.Run(kind+strconv.Itoa(n), func(t *testing.T) {
			t.Parallel()
			Run(t, n, func(t *testing.T, cl *Cluster) { f(t, cl, ExclusiveKinds[kind]) })
		})
	}
}

// SelectedKinds returns the keys of [ExclusiveKinds]. With -short, one unfair and one fair kind stand for all.
func SelectedKinds() []string {
	return Size(slices.Sorted(maps.Keys(ExclusiveKinds)), []string{"mutex", "one permit"})
}
