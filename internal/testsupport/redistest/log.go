package redistest

import (
	"strings"
	"sync"
)

// A Log is a text buffer that is safe for concurrent use. The zero value is empty.
type Log struct {
	mu sync.Mutex
	b  strings.Builder
}

// Write appends p to the log. It never fails.
func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

// String returns what was written so far.
func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}
