package redlock

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

// listBatch is the number of locks that List inspects at a time. It bounds what a lock command can queue behind.
const listBatch = 16

// Kind is a kind of lock. Locks of different kinds are independent, even if they have the same name.
type Kind string

// The kinds of locks.
const (
	KindMutex     Kind = "mutex"      // a [Mutex], or one name of a [Group]
	KindSemaphore Kind = "semaphore"  // a [Semaphore]
	KindRWMutex   Kind = "read-write" // an [RWMutex]
)

// LockInfo describes a lock found by [Client.List].
type LockInfo struct {
	Status
	Kind Kind
}

// List returns the locks that have holders or waiters and whose names match pattern, sorted by name. A group appears as
// one mutex for each of its names. List is safe for concurrent use.
//
// The pattern applies to the whole name, without the key prefix. Its syntax is that of [path.Match], except that
// wildcards also match slashes. The empty pattern matches every name.
//
// The result is not a snapshot: locks that are acquired or released during the call may or may not appear. Every string
// key under the key prefix counts as a mutex, so pass a narrow pattern if the prefix is empty and the database is
// shared.
//
// List scans all keys of every master incrementally, so its duration grows with the size of the database, whatever the
// pattern. It is meant for operators and dashboards. No other method needs the ACL permission +scan.
//
// A minority of the masters may be down, or be single shards of a cluster. Otherwise List returns what it has found,
// with an error that matches [ErrNoQuorum].
//
// The error matches [ErrInvalid] if the pattern is malformed or has over 4096 bytes, [ErrClosed] if the
// client is closed, and the context's error if ctx ends first.
func (c *Client) List(ctx context.Context, pattern string) ([]LockInfo, error) {
	l := &listing{client: c, pattern: namePattern(cmp.Or(pattern, "*"))}
	switch tooLong := checkLen("the pattern", pattern, maxPatternLen); {
	case tooLong != "":
		return nil, invalidError("list", "", "%s", tooLong)
	case c.isZero():
		return nil, invalidError("list", pattern, "the client was not made by Open or New")
	case !l.pattern.isValid():
		return nil, invalidError("list", pattern, `malformed pattern: write \[ for a literal [, and \\ for a backslash`)
	}
	refs, err := l.scan(ctx)
	if err != nil {
		return nil, err
	}
	var locks []LockInfo
	skipped := make([]error, len(c.engine.Nodes()))
	for batch := range slices.Chunk(refs, listBatch) {
		inUse, err := l.inspect(ctx, batch, skipped)
		if err != nil {
			return nil, err
		}
		locks = append(locks, inUse...)
	}
	return locks, l.outage
}

// listing is the state of one call of [Client.List].
type listing struct {
	client  *Client
	pattern namePattern
	outage  error // of the first step that had no quorum
}

// scanResult is the outcome of scanning one master.
type scanResult struct {
	master int
	keys   []string
	err    error
}

// scan returns the matching locks that have a key on any master, sorted and without duplicates.
func (l *listing) scan(ctx context.Context) ([]node.LockRef, error) {
	if err := l.interrupted(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	masters := l.client.engine.Nodes()
	results := make(chan scanResult, len(masters))
	for i, n := range masters {
		go func() {
			keys, err := l.scanMaster(ctx, n)
			results <- scanResult{i, keys, err}
		}()
	}
	var refs []node.LockRef
	votes := make([]node.Vote, len(masters))
	for range masters {
		var r scanResult
		select { // a user's Redis client may ignore ctx
		case r = <-results:
		case <-ctx.Done():
		case <-l.client.closed:
		}
		if err := l.interrupted(ctx); err != nil {
			return nil, err
		}
		votes[r.master] = node.Vote{Verdict: node.Granted}
		if r.err != nil {
			votes[r.master] = node.Unanswered(r.err)
		}
		for _, key := range r.keys {
			ref, _ := node.ParseKey(l.client.config.prefix, key)
			refs = append(refs, ref)
		}
	}
	l.recordOutage(votes)
	return sortedRefs(refs), nil
}

// sortedRefs sorts refs in place, and removes duplicates.
func sortedRefs(refs []node.LockRef) []node.LockRef {
	slices.SortFunc(refs, func(a, b node.LockRef) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Primitive, b.Primitive))
	})
	return slices.Compact(refs)
}

// scanMaster returns the keys of matching locks on n.
func (l *listing) scanMaster(ctx context.Context, n node.Node) ([]string, error) {
	scanner, ok := n.(node.Scanner)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	prefix := l.client.config.prefix
	return scanner.Scan(ctx, node.LockKey(prefix, l.pattern.literalPrefix()), func(key string) bool {
		ref, ok := node.ParseKey(prefix, key)
		return ok && l.pattern.matches(ref.Name)
	})
}

// inspect returns those of the locks that have holders or waiters.
func (l *listing) inspect(ctx context.Context, refs []node.LockRef, skipped []error) ([]LockInfo, error) {
	if !l.client.engine.BeginOp() {
		return nil, l.newError(ErrClosed)
	}
	defer l.client.engine.EndOp()
	var specs []*lockSpec
	var ops []*node.Op
	for _, ref := range refs {
		if ls, ok := l.newSpec(ref); ok {
			specs, ops = append(specs, ls), append(ops, ls.inspectOp())
		}
	}
	var locks []LockInfo
	for i, votes := range l.client.engine.Survey(ctx, ops, l.client.config.timeout(), skipped) {
		l.recordOutage(votes)
		if s := specs[i].statusOf(votes); len(s.Holders) > 0 || s.Waiting > 0 {
			locks = append(locks, LockInfo{Status: *s, Kind: kindOf(specs[i].primitive)})
		}
	}
	return locks, l.interrupted(ctx)
}

// newSpec returns a spec for inspection only, or false if the name is invalid. It ignores the client's lock options,
// some of which are invalid for some kinds.
func (l *listing) newSpec(ref node.LockRef) (*lockSpec, bool) {
	ls := &lockSpec{
		client: l.client, primitive: ref.Primitive, name: ref.Name, names: []string{ref.Name},
		keys: make([]node.Keys, 1),
	}
	if ref.Primitive == node.Semaphore {
		ls.permits = MaxPermits
	}
	return ls, checkNameLen(ref.Name) == nil && ls.setKeys(0, ref.Name) == nil
}

// recordOutage sets l.outage unless a majority has answered. A bad name is an answer: the key is not a lock.
func (l *listing) recordOutage(votes []node.Vote) {
	answered := func(v node.Vote) bool { return v.Err == nil || v.BadName }
	if l.outage == nil && !quorum.Majority(votes, answered) {
		err := l.newError(ErrNoQuorum)
		err.Votes = (&lockSpec{client: l.client}).nodeVotes(votes)
		l.outage = err
	}
}

// interrupted returns an error if the client is closed or ctx has ended.
func (l *listing) interrupted(ctx context.Context) error {
	switch {
	case l.client.isClosed():
		return l.newError(ErrClosed)
	case ctx.Err() != nil:
		return l.newError(causesOf(ctx)...)
	default:
		return nil
	}
}

func (l *listing) newError(causes ...error) *Error {
	return &Error{Op: "list", Name: string(l.pattern), causes: causes}
}

func kindOf(p node.Primitive) Kind {
	switch p {
	case node.Mutex:
		return KindMutex
	case node.Semaphore:
		return KindSemaphore
	default:
		return KindRWMutex
	}
}

// namePattern is a pattern for lock names, as documented at [Client.List].
type namePattern string

func (p namePattern) isValid() bool {
	_, err := path.Match(string(p), "")
	return err == nil
}

func (p namePattern) matches(name string) bool {
	// Wildcards in path.Match stop at slashes, so replace those with a code point that Unicode reserves for internal
	// use.
	const slash = "\uFDD0"
	ok, _ := path.Match(strings.ReplaceAll(string(p), "/", slash), strings.ReplaceAll(name, "/", slash))
	return ok
}

// literalPrefix returns a prefix of every name that matches.
func (p namePattern) literalPrefix() string {
	if i := strings.IndexAny(string(p), `*?[\`); i >= 0 {
		return string(p[:i])
	}
	return string(p)
}
