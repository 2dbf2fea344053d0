// Package fencing lets storage refuse the writes of those who no longer hold a lock.
//
// A lock cannot stop a holder that is paused. A process may get a lock, stand still until its lease has ended, and then
// go on writing while the next holder is at work. Only the storage can refuse that write. For this, every lease has a
// Token: a number that is greater than those of all earlier leases of the same name. A Guard remembers the highest
// token that it has seen for each name, and refuses all lower ones.
//
// # Check and write in one step
//
// If these are two steps, a newer holder can check and write in between, and the older write lands on top. There are
// three ways to make them one:
//
//   - one transaction: SQLGuard.Tx or CheckTx,
//   - one script: package redisguard,
//   - a lock of the storage itself around both: see the example of MemoryGuard.
//
// # If you read before you write
//
// A guard does not know who holds the lock. Until the new holder has shown its token, the old one can still write, even
// after the new one has read. Then the new holder decides by old data. There are two ways to prevent this:
//
//   - Show the token before you read: redlock.WithFence does that for every lease.
//   - Check, read and write in one transaction: SQLGuard.Tx.
//
// # Which locks
//
// Use tokens of mutexes, groups and writers. The holders of a semaphore and the readers of a read-write lock work side
// by side, and a guard would refuse all but the newest.
package fencing

import (
	"context"
	"errors"
	"fmt"
)

// Token is the number that a lease shows to storage. Each lease has a greater one than all earlier leases of the same
// name. It stays the same when the lease is extended. Tokens are positive, so 0 is not a token.
type Token int64

// Guard remembers the highest token that it has accepted for each name. All guards are safe for concurrent use.
type Guard interface {
	// Check asks whether the holder of token t may still write under name.
	//
	// If it returns nil, t is the highest token so far. The guard remembers it, and refuses all lower ones from now on.
	// You can check the same token as often as you like.
	//
	// If it returns an error, do not write. The error matches ErrStale if a higher token was seen. Then your lease is
	// over, and trying again cannot help. It matches ctx.Err() if ctx has ended before the check. With any other error
	// nothing is decided: the token was not positive, or the storage did not answer. The guard may have remembered t
	// all the same. This does no harm, as only leases that are over have lower tokens.
	Check(ctx context.Context, name string, t Token) error
}

// ErrStale means that a guard has seen a higher token for the name: somebody else has held the lock since. Compare with
// errors.Is.
var ErrStale = errors.New("fencing: stale token")

// ErrInvalid indicates that a guard is misconfigured or cannot store a name, so retrying cannot help. Compare with
// [errors.Is].
var ErrInvalid = errors.New("fencing: invalid argument")

// invalidError matches ErrInvalid without repeating its text.
type invalidError string

func (e invalidError) Error() string { return "fencing: " + string(e) }

func (invalidError) Unwrap() error { return ErrInvalid }

func invalidf(format string, args ...any) error { return invalidError(fmt.Sprintf(format, args...)) }

// checkArgs refuses a context that has ended, and numbers that are not tokens.
func checkArgs(ctx context.Context, name string, t Token) error {
	if err := ctx.Err(); err != nil {
		return uncheckedError(name, t, err)
	}
	if t <= 0 {
		return fmt.Errorf("fencing: %q: %d is not a token: tokens are positive", name, t)
	}
	return nil
}

// compareTokens decides whether t is accepted. highest is the highest token for name, after the guard has seen t.
func compareTokens(name string, t, highest Token) error {
	switch {
	case highest == t:
		return nil
	case highest > t:
		return fmt.Errorf("%w: %q: %d is lower than %d, the highest seen", ErrStale, name, t, highest)
	default:
		return uncheckedError(name, t, fmt.Errorf("the storage has remembered %d instead", highest))
	}
}

func uncheckedError(name string, t Token, err error) error {
	return fmt.Errorf("fencing: %q: token %d not checked: %w", name, t, err)
}
