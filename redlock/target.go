package redlock

import (
	"strings"

	"github.com/redquorum/locks/internal/hashslot"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

// lockSpec is the part that all kinds of locks share: what to lock, and how.
type lockSpec struct {
	client    *Client
	primitive node.Primitive
	name      string // as in Lease.Name
	names     []string
	keys      []node.Keys // the keys of the names
	permits   int         // of a semaphore
	config    lockConfig
	err       error // what is wrong with the names or options; the first call returns it
}

// init fills t for a new lock. names must be sorted and different. If something is wrong with them or the options, the
// first call returns the error.
func (t *lockSpec) init(c *Client, p node.Primitive, names []string, opts []Option) {
	if c == nil || c.config == nil {
		t.err = invalidError("acquire", strings.Join(names, ","), "the client was not made by Open or New; for tests fakelock.New makes one")
		return
	}
	t.client, t.primitive, t.name, t.names, t.config = c, p, strings.Join(names, ","), names, c.config.lock
	for _, o := range opts {
		if o != nil {
			o.applyLock(&t.config)
		}
	}
	problem := t.config.complete(c.config)
	c.config.warnIfLong(max(t.config.ttl, t.config.minHold))
	t.keys = make([]node.Keys, len(names))
	for i, name := range names {
		if t.err = t.setKeys(i, name); t.err != nil {
			return
		}
	}
	switch {
	case problem != "":
		t.err = invalidError("acquire", t.name, "%s", problem)
	case p != node.Mutex && t.config.minHold > 0:
		t.err = invalidError("acquire", t.name, "WithMinHold(%v) is for mutexes and groups only, this is a %v", t.config.minHold, p)
	case p != node.Mutex && p != node.Writer && t.config.fence != nil:
		t.err = invalidError("acquire", t.name, "WithFence is for mutexes, groups and writers, whose tokens are in order; this is a %v: give it WithFence(nil)", p)
	}
}

// setKeys sets the keys of name i.
func (t *lockSpec) setKeys(i int, name string) error {
	switch {
	case name == "":
		return invalidError("acquire", name, "the name is empty")
	case len(name) > MaxNameLen:
		return invalidError("acquire", name[:32]+"…", "the name has %d bytes, the maximum is %d", len(name), MaxNameLen)
	}
	keys, err := node.NewKeys(t.client.config.prefix, name)
	if err != nil {
		return invalidError("acquire", name, "%v", err)
	}
	if t.primitive != node.Mutex {
		keys = keys.For(t.primitive)
	}
	t.keys[i] = keys
	if t.client.slotted && hashslot.Of(t.keys[i].Lock) != hashslot.Of(t.keys[0].Lock) {
		return invalidError("acquire", t.name, "%q and %q are in different slots of a cluster: give the names a common hash tag, as in {orders}:1", t.names[0], name)
	}
	return nil
}

// request returns what all attempts of a call have in common.
func (t *lockSpec) request() quorum.Request {
	return quorum.Request{
		Primitive:    t.primitive,
		Keys:         t.keys,
		Permits:      t.permits,
		TTL:          t.config.ttl,
		MinHold:      t.config.minHold,
		FenceIdleTTL: t.config.fenceIdle,
		Timeout:      t.config.timeout,
		Fair:         t.isFair(),
	}
}

// isFair reports whether the lock is granted strictly in order.
func (t *lockSpec) isFair() bool { return t.config.fair || t.primitive != node.Mutex }
