// Package acquire has the flags and the waiting that redlock run and redlock lock share.
package acquire

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/supervise"
	"github.com/redquorum/locks/internal/quorum"
	"github.com/redquorum/locks/redlock"
)

// waitNoticeDelay is how long redlock waits for a lock before printing the reason.
const waitNoticeDelay = time.Second

// errEndlessWait means that an enclosing redlock run holds the lock.
var errEndlessWait = errors.New("waiting would never end")

// NewLocker returns the lock to acquire, with the given options.
type NewLocker func(*redlock.Client, ...redlock.Option) redlock.Locker

// UntilSignal calls step, and waits for it to return. A signal cancels its context and becomes the error, even if step
// succeeds, so the caller may have a lock to release.
func (o *Options) UntilSignal(ctx context.Context, signals <-chan os.Signal, step func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var stepErr error
	done := make(chan struct{})
	go func() {
		defer close(done)
		stepErr = step(ctx)
	}()
	select {
	case <-done:
		return stepErr
	case sig := <-signals:
		cancel()
		<-done
		number, _ := sig.(syscall.Signal)
		err := fmt.Errorf("ended while waiting for %q: %v", strings.Join(o.Names, ","), sig)
		return &cli.ExitError{Code: supervise.ExitSignal + int(number), Signal: number, Err: err}
	}
}

// Acquire acquires a lock within --wait. permits is 0 unless it is a semaphore. The error carries the exit code.
func (o *Options) Acquire(ctx context.Context, client *redlock.Client, newLocker NewLocker, permits int) (*redlock.Lease, error) {
	lease, err := o.tryThenWait(ctx, client, newLocker, permits)
	return lease, o.acquireError(err)
}

// acquireError maps a failed acquisition to its exit code. With --quiet, contention has no message. A self-deadlock
// has one, because no other host runs the job either.
func (o *Options) acquireError(err error) error {
	if o.Quiet && errors.Is(err, redlock.ErrHeld) && !errors.Is(err, errEndlessWait) {
		return &cli.ExitError{Code: o.conflictCode}
	}
	return cli.LockError(err, o.conflictCode)
}

// tryThenWait makes one attempt and then, if --wait allows, blocks and reports why it is waiting.
func (o *Options) tryThenWait(ctx context.Context, client *redlock.Client, newLocker NewLocker, permits int) (*redlock.Lease, error) {
	start := time.Now()
	locker := newLocker(client)
	if o.wait == 0 {
		return o.tryAfterQuarantine(ctx, client, locker)
	}
	lease, err := locker.TryAcquire(ctx)
	outage := errors.Is(err, redlock.ErrNoQuorum)
	if !outage && !errors.Is(err, redlock.ErrNotAcquired) {
		return lease, err
	}
	if !outage && wouldDeadlock(ctx, locker, permits) {
		return nil, fmt.Errorf("%w: the command that runs this redlock holds %q itself, so %w",
			err, strings.Join(o.Names, ","), errEndlessWait)
	}
	if outage || !o.Quiet { // outages are always reported, because a mistyped address looks like one
		line := fmt.Errorf("waiting: %s", strings.TrimPrefix(cli.WithAuthAdvice(err).Error(), "redlock: "))
		timer := time.AfterFunc(waitNoticeDelay, func() { cli.PrintError(o.Stderr, line) })
		defer timer.Stop()
	}
	var opts []redlock.Option
	if o.wait > 0 {
		opts = append(opts, redlock.WithWait(max(redlock.MinDuration, o.wait-time.Since(start))))
	}
	lease, waitErr := newLocker(client, opts...).Acquire(ctx)
	if errors.Is(waitErr, redlock.ErrWaitExpired) && errors.Is(waitErr, quorum.ErrInterrupted) {
		return nil, err // the wait was too short for a reply, so the first attempt knows more
	}
	return lease, waitErr
}

// wouldDeadlock reports whether an enclosing redlock run holds l.
func wouldDeadlock(ctx context.Context, l redlock.Locker, permits int) bool {
	outer := strings.Fields(os.Getenv(supervise.OuterVariable))
	lock, ok := l.(interface {
		Inspect(ctx context.Context) (*redlock.Status, error)
	})
	if len(outer) == 0 || !ok {
		return false
	}
	status, err := lock.Inspect(ctx)
	if err != nil {
		return false
	}
	own := 0
	for _, h := range status.Holders {
		if slices.Contains(outer, h.ID) {
			own++
		}
	}
	return own > 0 && own >= permits // otherwise another holder may release a permit
}
