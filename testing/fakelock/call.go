package fakelock

import (
	"context"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/redquorum/locks/internal/witness"
	"github.com/redquorum/locks/redlock"
)

// Call records one call to a lock or lease by the code under test. [redlock.Do] makes two: Acquire and Release.
type Call struct {
	Method    string // Acquire, TryAcquire, Extend, Verify, Release, Downgrade, Detach or Resume
	Primitive string // mutex, group, semaphore, reader or writer
	Name      string // lock name; for a group, the sorted names joined by commas (Hold and Free take a single name)
	Options   Options
	Time      time.Time     // start of the call
	Took      time.Duration // zero while pending
	Pending   bool          // the call has not returned, as with a blocked Acquire
	Err       error         // result of the call
}

// Options holds the effective settings of a [Call], combining lock options, client options and defaults.
type Options struct {
	TTL            time.Duration // WithTTL; for Extend its argument
	Wait           time.Duration // WithWait; 0 means no limit
	Attempts       int           // from RetryPolicy; 0 means no limit
	AutoExtend     bool          // WithAutoExtend(true) was set; Do renews leases even without it
	ExtendInterval time.Duration // WithExtendInterval
	MaxHold        time.Duration // WithMaxHold; 0 means no limit
	MinHold        time.Duration // WithMinHold
	Fair           bool          // WithFair; always true for semaphores and read-write locks
	FenceIdleTTL   time.Duration // WithFenceIdleTTL; 0 means forever
	Permits        int           // for a semaphore
}

// String returns a summary of the call and its result.
func (c Call) String() string {
	outcome := "ok"
	switch {
	case c.Pending:
		outcome = "pending"
	case c.Err != nil:
		outcome = c.Err.Error()
	}
	permits := ""
	if c.Options.Permits > 0 {
		permits = fmt.Sprintf(" of %d", c.Options.Permits)
	}
	return fmt.Sprintf("%s %s %q%s: %s", c.Method, c.Primitive, c.Name, permits, outcome)
}

// Calls returns a snapshot of the calls made by the code under test, in the order they began. Automatic renewals are
// not included.
func (f *Fake) Calls() []Call {
	f.mu.Lock()
	defer f.mu.Unlock()
	calls := make([]Call, len(f.calls))
	for i, c := range f.calls {
		calls[i] = *c
	}
	return calls
}

// ClearCalls discards all recorded calls, including pending ones.
func (f *Fake) ClearCalls() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = nil
}

// witness is the client's call hook. It records the start of a call and returns a function that records the result.
func (f *Fake) witness(ctx context.Context, w witness.Call) (ended func(l *redlock.Lease, err error)) {
	callSite := findCallSite()
	if f.crossesBubble() { // goroutines and timers of a bubble do not work outside
		f.tb.Fatalf("fakelock: %s uses the client in a synctest bubble, but New was called outside: "+
			"call New inside, with the bubble's t", callSite)
	}
	c := &Call{
		Method: w.Method, Primitive: w.Primitive.String(), Name: w.Name, Options: Options(w.Options),
		Time: time.Now(), Pending: true,
	}
	if len(w.Names) > 1 {
		c.Primitive = "group"
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, name := range w.Names {
		f.locks[w.Keys[i].Lock] = lock{name, w.Keys[i]}
	}
	if ctx.Value(internalCallKey{}) == nil {
		f.calls = append(f.calls, c)
	}
	return func(l *redlock.Lease, err error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		c.Pending, c.Took, c.Err = false, time.Since(c.Time), err
		if l != nil {
			f.track(trackedLease{l, callSite})
		}
	}
}

// track records a new lease. The caller holds mu.
func (f *Fake) track(l trackedLease) {
	f.leases = appendLease(f.leases, l)
	for _, name := range slices.Compact(append(l.Names(), l.Name())) { // only a group's name differs
		f.leasesByName[name] = appendLease(f.leasesByName[name], l)
	}
}

// appendLease drops the ended leases only when the list is full, and then leaves room for as many again, so that it takes
// constant time on average.
func appendLease(list []trackedLease, l trackedLease) []trackedLease {
	if len(list) == cap(list) {
		list = slices.DeleteFunc(list, func(l trackedLease) bool { return hasEnded(l) && !isDetached(l) })
		list = slices.Grow(list, len(list))
	}
	return append(list, l)
}

// findCallSite returns the file and line from which the code under test called package redlock.
func findCallSite() string {
	pcs := make([]uintptr, 32)
	frames := runtime.CallersFrames(pcs[:runtime.Callers(2, pcs)])
	for {
		f, more := frames.Next()
		inside := strings.HasPrefix(f.Function, modulePath+"/redlock.") ||
			strings.HasPrefix(f.Function, modulePath+"/testing/fakelock.")
		if !inside || !more {
			return fmt.Sprintf("%s:%d", filepath.Base(f.File), f.Line)
		}
	}
}

const modulePath = "github.com/redquorum/locks"
