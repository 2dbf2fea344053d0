package fencing

import (
	"context"
	"sync"
)

// MemoryGuard is a Guard for storage inside of this process: a cache, a file that only this process writes, a test. It
// is safe for concurrent use, and its zero value is ready.
//
// It remembers every name for as long as it lives. So it grows with the number of names, by the name and some tens of
// bytes for each. If you always use new names, such as one for each order, do not keep it for longer than the storage
// that it protects. It forgets everything when the process ends. Storage that lives longer needs another guard.
type MemoryGuard struct {
	mu      sync.Mutex
	highest map[string]Token
}

var _ Guard = (*MemoryGuard)(nil)

// NewMemoryGuard returns a guard that has seen no token yet.
func NewMemoryGuard() *MemoryGuard {
	return &MemoryGuard{}
}

// Check accepts t unless it has accepted a higher token for name: see Guard. If it returns an error, nothing has
// changed.
//
// It does no I/O, so it looks at ctx only once, at the beginning. To check and write in one step, hold a lock of your
// own around both.
func (g *MemoryGuard) Check(ctx context.Context, name string, t Token) error {
	if err := checkArgs(ctx, name, t); err != nil {
		return err
	}
	return compareTokens(name, t, g.raise(name, t))
}

// raise remembers t if it is higher than the highest token of name, and returns the highest.
func (g *MemoryGuard) raise(name string, t Token) Token {
	g.mu.Lock()
	defer g.mu.Unlock()
	if seen := g.highest[name]; seen >= t {
		return seen
	}
	if g.highest == nil {
		g.highest = make(map[string]Token)
	}
	g.highest[name] = t
	return t
}
