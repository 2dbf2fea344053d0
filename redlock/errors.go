package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

// What can go wrong. Compare with errors.Is: an error may match several of these, and also the error of a context.
var (
	// ErrNotAcquired means that a quorum voted, but did not grant the lock. It indicates contention, not an outage. Unless
	// the error also matches [ErrUndecided], the lock has a holder, a minimum hold, or a waiter ahead.
	ErrNotAcquired = errors.New("not acquired")

	// ErrUndecided means that the lock was not granted although it may be free: the vote stayed split, or the masters
	// were too slow for the TTL. Do not assume that another process does the work. The error also matches
	// [ErrNotAcquired].
	ErrUndecided = fmt.Errorf("%w: undecided, the lock may be free", ErrNotAcquired)

	// ErrNoQuorum means that too few masters gave a usable answer: an outage, a wrong password, missing rights. So
	// nobody knows whether the lock is free.
	ErrNoQuorum = errors.New("no quorum")

	// ErrLeaseLost means that the lease ended before you released it. Its time ran out, WithMaxHold was reached, or a
	// majority of the masters has lost the lock.
	ErrLeaseLost = errors.New("lease lost")

	// ErrReleased means that the lock was released before.
	ErrReleased = errors.New("lease released")

	// ErrDetached means that the lease ended with [Lease.Detach]. The error also matches [ErrReleased].
	ErrDetached = fmt.Errorf("%w: detached for another holder", ErrReleased)

	// ErrWaitExpired means that the limit of WithWait was reached. The error also matches ErrNotAcquired or
	// ErrNoQuorum.
	ErrWaitExpired = errors.New("wait expired")

	// ErrAttemptsExhausted means that RetryPolicy allows no more attempts. The error also matches ErrNotAcquired or
	// ErrNoQuorum.
	ErrAttemptsExhausted = errors.New("attempts exhausted")

	// ErrWouldDeadlock means that a function wants a lock that it holds itself, so it would wait for ever. Examples are
	// the same mutex, a group that contains it, the writer of a read-write lock that it reads, and one more permit of a
	// semaphore if it has all others. Acquire and TryAcquire know this from their context, even if the locks are
	// from different clients. The error also matches ErrNotAcquired.
	//
	// The call fails at once if the function under the lease makes it, or another goroutine whose context has the
	// function's cancellation and deadline. Any other goroutine waits, such as one that uses [context.WithoutCancel], and
	// gets this error only if it times out while the lease is held. [WithoutLease] disables the check.
	ErrWouldDeadlock = errors.New("would wait for a lock that it holds itself")

	// ErrNotFenced means that the guard of WithFence refused the token or could not be asked. The lock was released.
	// The error also matches that of the guard.
	ErrNotFenced = errors.New("the fencing guard did not accept the token")

	// ErrClosed means that the client is closed.
	ErrClosed = errors.New("client closed")

	// ErrInvalid means that a name, an option or an argument is not acceptable. The message says why.
	ErrInvalid = errors.New("invalid")

	// ErrInvalidName means that the name of the lock is not acceptable: it is empty, too long, or could be mistaken for
	// a key that the library uses itself. The error also matches ErrInvalid.
	ErrInvalidName = fmt.Errorf("%w name", ErrInvalid)
)

// errPermanent marks an acquire that failed because permanent errors, such as a wrong password, rule out a quorum.
var errPermanent = errors.New("trying again cannot help")

// Error is the error of every operation. With errors.Is and errors.As you also find the errors of single masters in it.
type Error struct {
	Op    string     // what was tried: acquire, extend, verify, release, inspect, health, open, …
	Name  string     // the name of the lock; empty if it is not about a lock
	Votes []NodeVote // what each master answered, in their order; empty if none was asked

	reason string
	causes []error // the most important one first
}

// NodeVote is what one master answered.
type NodeVote struct {
	Node   string // the master's address, or its number if the address is not known
	Vote   Vote
	Name   string // for a group: the name that the master refused
	Reason string // why the master refused, if Vote is VoteRefused
	Err    error  // why there is no usable answer, if Vote is VoteUnknown
}

// Vote is the answer of one master.
type Vote string

// The answers of a master.
const (
	VoteGranted Vote = "granted"
	VoteRefused Vote = "refused"
	VoteUnknown Vote = "unknown" // no usable answer
)

// Error says what was tried, why it failed, and what the masters answered.
func (e *Error) Error() string {
	var b strings.Builder
	b.WriteString("redlock: " + e.Op)
	if e.Name != "" {
		fmt.Fprintf(&b, " %q", abbreviate(e.Name))
	}
	return b.String() + ": " + e.detail()
}

// abbreviate shortens the joined names of a large group to the first few.
func abbreviate(name string) string {
	const most = 200
	if len(name) <= most {
		return name
	}
	end := strings.LastIndexByte(name[:most], ',')
	if end < 0 { // it is a single name
		return name
	}
	return fmt.Sprintf("%s and %d more", name[:end], strings.Count(name[end:], ","))
}

// detail is the text of the error without the operation and the name.
func (e *Error) detail() string {
	var b strings.Builder
	for i, cause := range e.causes {
		if i > 0 {
			b.WriteString(": ")
		}
		b.WriteString(cause.Error())
	}
	if e.reason != "" {
		b.WriteString(": " + e.reason)
	}
	if n := len(e.Votes); n > 0 && slices.Contains(e.causes, ErrNoQuorum) {
		fmt.Fprintf(&b, ": %d of %d masters are needed", quorum.Size(n), n)
	}
	separator, end := " (", ""
	for _, v := range e.Votes {
		if errors.Is(v.Err, quorum.ErrNotAwaited) {
			continue
		}
		fmt.Fprintf(&b, "%s%s: %s", separator, v.Node, v.Vote)
		separator, end = "; ", ")"
		switch {
		case v.Err != nil:
			fmt.Fprintf(&b, ", %v", v.Err)
		case v.Reason != "":
			fmt.Fprintf(&b, ", %s", v.Reason)
		}
	}
	return b.String() + end
}

// Unwrap returns all errors that this one matches, among them those of the masters.
func (e *Error) Unwrap() []error {
	errs := slices.Clone(e.causes)
	for _, v := range e.Votes {
		if v.Err != nil {
			errs = append(errs, v.Err)
		}
	}
	return errs
}

// invalidError returns an error that matches ErrInvalid.
func invalidError(op, name, format string, args ...any) *Error {
	return &Error{Op: op, Name: name, causes: []error{ErrInvalid}, reason: fmt.Sprintf(format, args...)}
}

// nodeVotes converts the votes of a lost round for the user.
func (ls *lockSpec) nodeVotes(votes []node.Vote) []NodeVote {
	public := make([]NodeVote, len(votes))
	for i, v := range votes {
		public[i] = ls.nodeVote(i, v)
	}
	return public
}

// nodeVote converts the vote of master i for the user. It leaves out the holder's id, as whoever knows it can release
// the lock.
func (ls *lockSpec) nodeVote(i int, v node.Vote) NodeVote {
	public := NodeVote{Node: ls.client.engine.Nodes()[i].String(), Vote: Vote(v.Verdict.String()), Reason: refusalReason(v), Err: v.Err}
	if len(ls.names) > 1 && v.Verdict == node.Refused && v.NameIndex < len(ls.names) {
		public.Name = ls.names[v.NameIndex]
		public.Reason = fmt.Sprintf("%q is %s", public.Name, public.Reason)
	}
	return public
}

// refusedNames returns the names that the masters refusedNames.
func (ls *lockSpec) refusedNames(votes []node.Vote) string {
	if len(ls.names) == 1 {
		return "it"
	}
	var names []string
	for _, v := range ls.nodeVotes(votes) {
		if v.Name != "" && !slices.Contains(names, strconv.Quote(v.Name)) {
			names = append(names, strconv.Quote(v.Name))
		}
	}
	return abbreviate(strings.Join(names, ", "))
}

// refusalReason says why a master refused.
func refusalReason(v node.Vote) string {
	holder := cmp.Or(node.LabelOf(v.Holder), "somebody else")
	if v.Shared {
		holder += " and others"
	}
	switch {
	case v.Verdict != node.Refused:
		return ""
	case v.Reason == node.Held && strings.HasPrefix(v.Holder, node.ReleasedPrefix):
		return fmt.Sprintf("released, but taken for another %v by its minimum hold", v.TTL)
	case v.Reason == node.Held && v.TTL < 0:
		return fmt.Sprintf("held by %s without a time limit", holder)
	case v.Reason == node.Held:
		return fmt.Sprintf("held by %s for up to %v", holder, v.TTL)
	case v.Reason == node.Missing:
		return "not held"
	case v.Reason == node.Ahead:
		return "wanted by others ahead in line"
	case v.Reason == node.Tombstoned:
		return "already given up by this client"
	default:
		return "a greater fencing token is there"
	}
}

// errorClass returns ErrNoQuorum, ErrUndecided or ErrNotAcquired for an acquire that was lost.
func errorClass(res quorum.Result) error {
	switch {
	case res.Unreachable():
		return ErrNoQuorum
	case res.Late, res.Split():
		return ErrUndecided
	default:
		return ErrNotAcquired
	}
}

// isTaken reports whether err is evidence of a holder, a minimum hold or a waiter ahead.
func isTaken(err error) bool { return errors.Is(err, ErrNotAcquired) && !errors.Is(err, ErrUndecided) }

// isPermanent reports whether trying again cannot help: so many masters gave a isPermanent error that there can be no
// quorum.
func isPermanent(res quorum.Result) bool {
	count := 0
	for _, v := range res.Votes {
		if v.Permanent {
			count++
		}
	}
	return count > 0 && count > len(res.Votes)-quorum.Size(len(res.Votes))
}

// causesOf returns the error of ctx, and its cause if that is a different error; nothing if ctx has not ended.
func causesOf(ctx context.Context) []error {
	switch err, cause := ctx.Err(), context.Cause(ctx); {
	case err == nil:
		return nil
	case errors.Is(cause, err):
		return []error{cause}
	default:
		return []error{err, cause}
	}
}

func withOp(err error, op string) error {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return err
	}
	other := *e
	other.Op = op
	return &other
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}
