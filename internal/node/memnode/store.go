package memnode

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// store has the keys of one master, which expire as in Redis.
type store struct {
	now     time.Time // by the master's clock, which stands still while a script runs
	keys    map[string]entry
	purgeAt int // with this many keys, expired ones are removed

	runID   string    // id of the master's process: 40 hex digits, as in Redis
	started time.Time // when that process started
	dirty   bool      // whether that process has changed any key

	publish func(channel, message string) (receivers int)
}

// entry is the value of one key: a string, a sorted set or a hash. None of our keys changes its type.
type entry struct {
	text    string
	set     []member // in order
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
		s.purgeAt = max(minPurgeSize, 2*len(s.keys)) // so the cost of a put does not depend on how many keys are alive
	}
	s.keys[key] = e
}

// remove reports whether the key was there.
func (s *store) remove(key string) bool {
	ok := s.has(key)
	delete(s.keys, key)
	s.dirty = s.dirty || ok
	return ok
}

func (s *store) purge() {
	maps.DeleteFunc(s.keys, func(_ string, e entry) bool { return e.expired(s.now) })
}

// expired works as in Redis: a key lives until its millisecond is over.
func (e entry) expired(now time.Time) bool { return e.expires != 0 && now.UnixMilli() > e.expires }

// member is a member of a sorted set.
type member struct {
	name  string
	score int64
}

// rank returns the place of a member, or -1 if it is not there.
func (e entry) rank(name string) int {
	return slices.IndexFunc(e.set, func(m member) bool { return m.name == name })
}

// insert adds a member, or changes its score.
func (e *entry) insert(m member) {
	if i := e.rank(m.name); i >= 0 {
		e.set = slices.Delete(e.set, i, i+1)
	}
	i, _ := slices.BinarySearchFunc(e.set, m, func(a, b member) int { return cmp.Or(cmp.Compare(a.score, b.score), cmp.Compare(a.name, b.name)) })
	e.set = slices.Insert(e.set, i, m)
}
