package redlock

import (
	"context"
	"time"
)

// FromContext returns the innermost lease that ctx carries. The context of a function run by [Do], [TryDo] or [Lead]
// carries one, as does [Lease.Context]. Otherwise it returns nil and false; a nil *Lease behaves like a lost one.
func FromContext(ctx context.Context) (*Lease, bool) {
	if s := scopeOf(ctx); s != nil {
		return s.lease, true
	}
	return nil, false
}

// WithoutLease returns a copy of ctx that carries no lease, so an acquire with it never fails with [ErrWouldDeadlock].
// Other values, the deadline and cancellation are kept: add [context.WithoutCancel] for work that outlives the lease.
func WithoutLease(ctx context.Context) context.Context {
	return context.WithValue(ctx, scopeKey{}, nil)
}

// leaseScope is a context that carries a lease.
type leaseScope struct {
	context.Context
	lease     *Lease
	outer     *leaseScope // nil for the outermost lease
	attached  bool        // the lease was acquired with a context that is attached to outer
	goroutine string      // runs the function under the lease; empty in Lease.Context
}

type scopeKey struct{}

func newScope(ctx context.Context, l *Lease) *leaseScope {
	outer := scopeOf(ctx)
	return &leaseScope{Context: ctx, lease: l, outer: outer, attached: outer != nil && outer.isAttached(ctx)}
}

// scopeOf returns the innermost scope of ctx, or nil.
func scopeOf(ctx context.Context) *leaseScope {
	s, _ := ctx.Value(scopeKey{}).(*leaseScope)
	return s
}

// Value implements [context.Context].
func (s *leaseScope) Value(key any) any {
	if key == (scopeKey{}) {
		return s
	}
	return s.Context.Value(key)
}

// noDeadline is a zero time that can be told from the one that context.WithoutCancel reports.
var noDeadline = time.Time{}.In(time.FixedZone("UTC", 0))

// Deadline implements [context.Context].
func (s *leaseScope) Deadline() (time.Time, bool) {
	if deadline, ok := s.Context.Deadline(); ok {
		return deadline, true
	}
	return noDeadline, false
}

// isAttached reports whether ctx, which derives from s, has neither dropped its cancellation nor set an earlier
// deadline. Deadline is the only method that WithCancel passes on to the parent and WithoutCancel does not.
func (s *leaseScope) isAttached(ctx context.Context) bool {
	own, _ := s.Deadline()
	derived, _ := ctx.Deadline()
	return ctx.Done() != nil && derived.Equal(own) && derived.Location() == own.Location()
}
