package memnode

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// store is the keyspace of one master.
type store struct {
	now     time.Time // the master's clock, fixed while a script runs
	keys    map[string]entry
	purgeAt int // the key count that triggers the next purge

	runID   string    // identifies the master's process: 40 hex digits, as in Redis
	started time.Time // when that process started
	dirty   bool      // whether that process has changed any key

	publish func(channel, message string) (receivers int)
}

// entry is the value of one key: a string, a sorted set or a hash. The scripts never change the type of a key.
type entry struct {
	text    string
	set     []member // sorted by score, then name
	fields  map[string]string
	expires int64 // ms since the epoch; 0: never
}

const minPurgeSize = 1024

func (s *store) find(key string) (e entry, ok bool) {
	e, ok = s.keys[key]
	if e.expired(s.now) {
		delete(s.keys, key)
		return entry{}, false
	}
	return e, ok
}

// get returns the zero entry if there is none.
func (s *store) get(key string) entry {
	e, _ := s.find(key)
	return e
}

func (s *store) has(key string) bool {
	_, ok := s.find(key)
	return ok
}

func (s *store) put(key string, e entry) {
	s.dirty = true
	if len(s.keys) >= s.purgeAt {
		s.purge()
		s.purgeAt = max(minPurgeSize, 2*len(s.keys)) // amortizes the purge to constant time per put
	}
	s.keys[key] = e
}

// remove deletes key and reports whether it existed.
func (s *store) remove(key string) bool {
	ok := s.has(key)
	delete(s.keys, key)
	s.dirty = s.dirty || ok
	return ok
}

func (s *store) purge() {
	maps.DeleteFunc(s.keys, func(_ string, e entry) bool { return e.expired(s.now) })
}

// expired reports whether e has expired. As in Redis, a key lives through its last millisecond.
func (e entry) expired(now time.Time) bool { return e.expires != 0 && now.UnixMilli() > e.expires }

// member is a member of a sorted set.
type member struct {
	name  string
	score int64
}

// rank returns the index of the named member, or -1 if it is absent.
func (e entry) rank(name string) int {
	return slices.IndexFunc(e.set, func(m member) bool { return m.name == name })
}

// insert adds a member, or changes its score.
func (e *entry) insert(m member) {
	if i := e.rank(m.name); i >= 0 {
		e.set = slices.Delete(e.set, i, i+1)
	}
	i, _ := slices.BinarySearchFunc(e.set, m, func(a, b member) int {
		return cmp.Or(cmp.Compare(a.score, b.score), cmp.Compare(a.name, b.name))
	})
	e.set = slices.Insert(e.set, i, m)
}
