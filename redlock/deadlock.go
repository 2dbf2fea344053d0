package redlock

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"strings"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

// ownLeases returns the valid leases in ctx that are not released while the caller waits: see [ErrWouldDeadlock].
func ownLeases(ctx context.Context) (leases []*Lease) {
	s := scopeOf(ctx)
	if s == nil {
		return nil
	}
	caller := goroutineID()
	for own := s.isAttached(ctx); s != nil; own, s = own && s.attached, s.outer {
		if own = own || s.goroutine == caller; own {
			caller = cmp.Or(s.goroutine, caller) // that function waits for the caller
			if s.lease.Validity() > 0 {
				leases = append(leases, s.lease)
			}
		}
	}
	return leases
}

// allLeases returns the valid leases in ctx.
func allLeases(ctx context.Context) (leases []*Lease) {
	for s := scopeOf(ctx); s != nil; s = s.outer {
		if s.lease.Validity() > 0 {
			leases = append(leases, s.lease)
		}
	}
	return leases
}

// goroutineID identifies the calling goroutine. A context cannot tell a function from a goroutine that it has started.
func goroutineID() string {
	header := make([]byte, 32) // "goroutine 12 [running]:"
	id, _, _ := strings.Cut(string(header[:runtime.Stack(header, false)]), "[")
	return id
}

// blockedBy reports whether one of leases must end before t can be acquired. Other clients may use other masters, so
// their leases count only if votes name them.
func (t *lockSpec) blockedBy(leases []*Lease, votes []node.Vote) bool {
	permits := 0
	for _, l := range leases {
		if refusedFor(l, votes) {
			return true
		}
		if l.client != t.client {
			continue
		}
		if t.primitive == node.Semaphore && l.spec.primitive == node.Semaphore && t.name == l.spec.name {
			permits++
		}
		if t.excludes(l) || t.permits > 0 && permits >= t.permits {
			return true
		}
	}
	return false
}

// refusedFor reports whether a majority of votes names l as the only holder.
func refusedFor(l *Lease, votes []node.Vote) bool {
	named := make([]bool, len(votes))
	for i, v := range votes {
		named[i] = v.Reason == node.Held && v.Holder == l.holder && !v.Shared
	}
	return quorum.HasMajority(named)
}

// excludes reports whether l must end before t can be acquired.
func (t *lockSpec) excludes(l *Lease) bool {
	switch t.primitive {
	case node.Mutex:
		return l.spec.primitive == node.Mutex && slices.ContainsFunc(t.names, func(name string) bool { return slices.Contains(l.spec.names, name) })
	case node.Reader, node.Writer:
		has := l.claim.Primitive()
		return t.name == l.spec.name && (has == node.Writer || has == node.Reader && t.primitive == node.Writer)
	default:
		return false
	}
}
