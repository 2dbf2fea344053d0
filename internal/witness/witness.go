// Package witness describes the calls that a program makes to a client, for testing/fakelock.
package witness

import (
	"time"

	"github.com/redquorum/locks/internal/node"
)

// Internals is set when package redlock is initialized. It implements bridge.Internals, and is declared here because
// package bridge imports redlock.
var Internals any

// Call describes a method call on a lock or lease. Background work, such as renewal, is not reported.
type Call struct {
	Method    string // Acquire, TryAcquire, Extend, Verify, Release, Downgrade, Detach or Resume
	Primitive node.Primitive
	Name      string // like Lease.Name
	Names     []string
	Keys      []node.Keys // of the names; zero if a name is invalid
	Options   Options
}

// Options are the settings of the lock, including the defaults. The fields are documented in fakelock.Options.
type Options struct {
	TTL            time.Duration
	Wait           time.Duration
	Attempts       int
	AutoExtend     bool
	ExtendInterval time.Duration
	MaxHold        time.Duration
	MinHold        time.Duration
	Fair           bool
	FenceIdleTTL   time.Duration
	Permits        int
}
