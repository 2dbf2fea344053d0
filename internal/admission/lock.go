package admission

import (
	"sync"
	"sync/atomic"
)

// maxInflightPerLock bounds the operations of one lockClass, so that a contended name leaves capacity for the others,
// both in this client and on the nodes.
const maxInflightPerLock = 32

// lockClass separates the waiters that are in a lock's queue from its new callers, which must not delay them.
type lockClass struct {
	key       string
	hasTicket bool
}

// lockLimits has a lockLimit for each lockClass that has callers.
type lockLimits struct {
	mu      sync.Mutex
	byClass map[lockClass]*lockLimit
}

// lockLimit limits the operations of one lockClass.
type lockLimit struct {
	Limiter
	owner   *lockLimits
	class   lockClass
	callers atomic.Int32 // admitted or waiting; written under owner.mu
}

// retain returns the limit of class, which the caller must release.
func (s *lockLimits) retain(class lockClass) *lockLimit {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.byClass[class]
	if l == nil {
		if s.byClass == nil {
			s.byClass = map[lockClass]*lockLimit{}
		}
		l = &lockLimit{Limiter: make(Limiter, maxInflightPerLock), owner: s, class: class}
		s.byClass[class] = l
	}
	l.callers.Add(1)
	return l
}

func (l *lockLimit) release() {
	l.owner.mu.Lock()
	defer l.owner.mu.Unlock()
	if l.callers.Add(-1) == 0 {
		delete(l.owner.byClass, l.class)
	}
}
