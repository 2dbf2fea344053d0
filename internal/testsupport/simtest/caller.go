package simtest

import (
	"context"
	"errors"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/witness"
	"github.com/redquorum/locks/redlock"
)

// caller is one goroutine of a client.
type caller struct {
	*simulation
	client     *redlock.Client
	id, number int
}

func (c *caller) run(tasks Caller) {
	for i := range tasks {
		if !c.sleep(context.Background(), tasks[i].After) {
			return
		}
		if !c.runTask(&tasks[i]) {
			return
		}
	}
}

// sleep blocks for d or until ctx is done, and then for as long as the client is paused. It reports whether the client
// is still alive.
func (c *caller) sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(max(1, d)):
	}
	if end := c.plan.faultEnd(c.now(), c.id, -1, Pause); end > 0 {
		time.Sleep(end - c.now() + time.Duration(1+mix(c.plan.Seed, uint64(c.id), uint64(c.number))%1e6))
	}
	return c.plan.faultEnd(c.now(), c.id, -1, Kill) == 0
}

// runTask acquires, holds and releases a lock. It returns false if the client was killed or closed.
func (c *caller) runTask(task *Task) bool {
	a := c.recordCall(task, c.id, c.number)
	c.logf(a, "wants %v", task)
	lock, rw := c.locker(task)
	if task.Do {
		return c.runWithDo(a, task, lock, rw)
	}
	lease, err := acquire(lock, task.Wait)
	if err != nil {
		return c.onRefused(a, err)
	}
	if !c.hold(a, task, lease, rw) {
		return false
	}
	if task.Detach {
		c.detach(a, task)
		return true
	}
	if task.Abandon {
		lease.StopAutoExtend()
		return true
	}
	c.recordEnd(a)
	c.onReleased(a, lease.Release(context.Background()))
	return true
}

func acquire(lock redlock.Locker, wait time.Duration) (*redlock.Lease, error) {
	if wait == 0 {
		return lock.TryAcquire(context.Background())
	}
	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	return lock.Acquire(ctx)
}

// runWithDo runs a task through Do or TryDo.
func (c *caller) runWithDo(a *acquisition, task *Task, lock redlock.Locker, rw *redlock.RWMutex) bool {
	ran, alive := false, true
	work := func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		ran, alive = true, c.hold(a, task, lease, rw)
		c.recordEnd(a)
		return nil
	}
	var err, released error
	ctx := context.WithValue(context.Background(), releaseErrorKey{}, &released)
	if task.Wait > 0 {
		err = redlock.Do(ctx, lock, work)
	} else if _, err = redlock.TryDo(ctx, lock, work); err == nil && !ran {
		err = redlock.ErrNotAcquired
	}
	if !ran {
		return c.onRefused(a, err)
	}
	c.onReleased(a, released)
	return alive
}

// releaseErrorKey is the context key of an *error that receives the result of a release, which Do does not return.
type releaseErrorKey struct{}

// keepReleaseError is the call hook that serves releaseErrorKey.
func keepReleaseError(ctx context.Context, call witness.Call) (ended func(*redlock.Lease, error)) {
	return func(_ *redlock.Lease, err error) {
		if released, ok := ctx.Value(releaseErrorKey{}).(*error); ok && call.Method == "Release" {
			*released = err
		}
	}
}

// onRefused records a failed acquisition. It returns false if the client is closed.
func (c *caller) onRefused(a *acquisition, err error) bool {
	c.logf(a, "does not get %v: %v", a.lock, err)
	c.recordRefusal(a, err)
	return !errors.Is(err, redlock.ErrClosed)
}

func (c *caller) onReleased(a *acquisition, err error) {
	c.logf(a, "released %v: %v", a.lock, err)
	c.recordRelease(a, err)
}

// hold runs the task's actions under the lease. It returns false if the client was killed.
func (c *caller) hold(a *acquisition, task *Task, lease *redlock.Lease, rw *redlock.RWMutex) bool {
	c.logf(a, "has %v for %v, token %d", task.Lock, lease.Validity(), int64(lease.Token())-c.start.UnixMicro())
	c.recordGrant(a, lease)
	context.AfterFunc(lease.Context(), func() { c.onLeaseEnd(a) })
	for _, action := range task.Actions {
		if !c.runAction(a, action, rw) {
			return false
		}
	}
	if task.Force {
		c.recordForceRelease(a)
		c.logf(a, "released %v by force: %v", a.lock, c.forceRelease(task, lease.Holder()))
	}
	return true
}

func (c *caller) forceRelease(task *Task, holder string) error {
	ctx, ttl := context.Background(), redlock.WithTTL(task.TTL) // of the tombstone
	switch l := task.Lock; l.Kind {
	case node.Mutex:
		return c.client.Group(l.Names, ttl).ForceRelease(ctx, holder)
	case node.Semaphore:
		return c.client.Semaphore(l.Names[0], l.Permits, ttl).ForceRelease(ctx, holder)
	default:
		return c.client.RWMutex(l.Names[0], ttl).ForceRelease(ctx, holder)
	}
}

func (task *Task) options() []redlock.Option {
	opts := []redlock.Option{redlock.WithTTL(task.TTL), redlock.WithAutoExtend(task.Extend), redlock.WithFair(task.Lock.Fair)}
	if task.MinHold > 0 {
		opts = append(opts, redlock.WithMinHold(task.MinHold))
	}
	if task.MaxHold > 0 {
		opts = append(opts, redlock.WithMaxHold(task.MaxHold))
	}
	if task.Tries > 0 {
		opts = append(opts, redlock.WithRetry(redlock.RetryPolicy{Attempts: task.Tries}))
	}
	if task.Do && task.Wait > 0 {
		opts = append(opts, redlock.WithWait(task.Wait))
	}
	return opts
}

// locker returns the task's lock and, for readers and writers, the RWMutex that a downgrade needs.
func (c *caller) locker(task *Task) (redlock.Locker, *redlock.RWMutex) {
	opts := task.options()
	name := task.Lock.Names[0]
	rw := c.client.RWMutex(name, opts...)
	switch {
	case task.Lock.Kind == node.Semaphore:
		return c.client.Semaphore(name, task.Lock.Permits, opts...), nil
	case task.Lock.Kind == node.Reader:
		reader := rw.Reader()
		return reader, rw
	case task.Lock.Kind == node.Writer:
		writer := rw.Writer()
		return writer, rw
	case len(task.Lock.Names) > 1:
		return c.client.Group(task.Lock.Names, opts...), nil
	default:
		return c.client.Mutex(name, opts...), nil
	}
}

// onLeaseEnd records the loss of a lease that ended without being released.
func (c *caller) onLeaseEnd(a *acquisition) {
	cause := context.Cause(a.lease.Context())
	if !errors.Is(cause, redlock.ErrReleased) {
		c.recordLoss(a, cause)
	}
}

// runAction performs one action under a lease. It returns false if the client was killed.
func (c *caller) runAction(a *acquisition, action Action, rw *redlock.RWMutex) bool {
	if action.Kind != Use && !c.sleep(a.lease.Context(), action.After) {
		return false
	}
	ctx := context.Background()
	switch action.Kind {
	case Use:
		return c.useStore(a, action.After)
	case Extend:
		c.logf(a, "extends %v by %v", a.lock, action.TTL)
		err := a.lease.Extend(ctx, action.TTL)
		c.logf(a, "extended %v, for %v: %v", a.lock, a.lease.Validity(), err)
		if err == nil {
			c.recordExtension(a)
		}
	case Verify:
		c.logf(a, "verified %v: %v", a.lock, a.lease.Verify(ctx))
	case Downgrade:
		if a.lock.Kind == node.Writer {
			c.logf(a, "downgrades %v", a.lock)
			c.recordDowngrade(a)
			c.logf(a, "downgraded to %v: %v", a.lock, rw.Downgrade(ctx, a.lease))
		}
	}
	return true
}

// useStore increments the protected counters, taking d between read and write. Under a shared lock it only sleeps.
func (c *caller) useStore(a *acquisition, d time.Duration) bool {
	if !a.lock.excludes(a.lock) {
		return c.sleep(a.lease.Context(), d)
	}
	var increments []increment
	for _, fenced := range []bool{true, false} {
		if x, ok := c.beginIncrement(a, fenced); ok {
			increments = append(increments, x)
		}
	}
	if !c.sleep(context.Background(), d) { // deliberately outlasts the lease
		return false
	}
	for _, x := range increments {
		c.commitIncrement(x)
	}
	return true
}
