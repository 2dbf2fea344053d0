package demo

import (
	"context"
	"sync"

	"github.com/redquorum/locks/fencing"
)

// store is a fenced resource with one row per lock.
type store struct {
	mu    sync.Mutex // makes the token check and the write atomic
	guard fencing.MemoryGuard
	rows  map[string]hold
}

// put writes h and returns the previous row. It fails if a higher token has been seen.
func (s *store) put(h hold) (before hold, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.guard.Check(context.Background(), h.name, h.token); err != nil {
		return hold{}, err
	}
	before = s.rows[h.name]
	s.rows[h.name] = h
	return before, nil
}
