package redlock

import (
	"fmt"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// These groups are far larger than MaxNames, so that a search takes milliseconds, and comparing all pairs many minutes.
func TestExcludes_DoesNotCompareAllPairs(t *testing.T) {
	held, wanted := &lockSpec{primitive: node.Mutex}, &lockSpec{primitive: node.Mutex}
	for i := range 300_000 {
		held.names, wanted.names = append(held.names, fmt.Sprintf("%06da", i)), append(wanted.names, fmt.Sprintf("%06db", i))
	}
	excludes := make(chan bool, 1)
	go func() { excludes <- wanted.excludes(&Lease{spec: held}) }()
	select {
	case got := <-excludes:
		if got {
			t.Error("disjoint groups exclude each other")
		}
	case <-time.After(time.Minute):
		t.Error("no result after a minute")
	}
}
