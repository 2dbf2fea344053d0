package simtest

import (
	"context"
	"errors"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/redlock"
)

// caller is one goroutine of a client.
type caller struct {
	*world
	client     *redlock.Client
	id, number int
}

func (c *caller) run(visits Caller) {
	for i := range visits {
		if !c.pause(context.Background(), visits[i].After) {
			return
		}
		if !c.visit(&visits[i]) {
			return
		}
	}
}

// pause waits for d, or until ctx ends. If the client is paused then, it waits until the client runs again. It returns
// false if the client was killed.
func (c *caller) pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(max(1, d)):
	}
	if end := c.plan.ends(c.now(), c.id, -1, Pause); end > 0 {
		time.Sleep(end - c.now() + time.Duration(1+mix(c.plan.Seed, uint64(c.id), uint64(c.number))%1e6))
	}
	return c.plan.ends(c.now(), c.id, -1, Kill) == 0
}

// visit acquires a lock, holds it and releases it. It returns false if the client was killed or closed.
func (c *caller) visit(v *Visit) bool {
	s := c.call(v, c.id, c.number)
	c.say(s, "wants %v", v)
	lock, rw := c.handle(v)
	if v.Do {
		return c.do(s, v, lock, rw)
	}
	lease, err := acquire(lock, v.Wait)
	if err != nil {
		return c.refused(s, err)
	}
	if !c.hold(s, v, lease, rw) {
		return false
	}
	if v.Detach {
		c.detach(s, v)
		return true
	}
	if v.Forget {
		lease.StopAutoExtend()
		return true
	}
	c.end(s)
	c.released(s, lease.Release(context.Background()))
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

// do is a visit with Do or TryDo.
func (c *caller) do(s *stay, v *Visit, lock redlock.Locker, rw *redlock.RWMutex) bool {
	ran, alive := false, true
	work := func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		ran, alive = true, c.hold(s, v, lease, rw)
		c.end(s)
		return nil
	}
	var err error
	if v.Wait > 0 {
		err = redlock.Do(context.Background(), lock, work)
	} else if _, err = redlock.TryDo(context.Background(), lock, work); err == nil && !ran {
		err = redlock.ErrNotAcquired
	}
	if !ran {
		return c.refused(s, err)
	}
	c.released(s, err)
	return alive
}

// refused notes that the caller did not get the lock. It returns false if the client is closed.
func (c *caller) refused(s *stay, err error) bool {
	c.say(s, "does not get %v: %v", s.lock, err)
	c.refuse(s, err)
	return !errors.Is(err, redlock.ErrClosed)
}

func (c *caller) released(s *stay, err error) {
	c.say(s, "released %v: %v", s.lock, err)
	c.release(s, err)
}

// hold does everything that the visit does with its lease. It returns false if the client was killed.
func (c *caller) hold(s *stay, v *Visit, lease *redlock.Lease, rw *redlock.RWMutex) bool {
	c.say(s, "has %v for %v, token %d", v.Lock, lease.Validity(), int64(lease.Token())-c.start.UnixMicro())
	c.grant(s, lease)
	context.AfterFunc(lease.Context(), func() { c.over(s) })
	for _, a := range v.Acts {
		if !c.act(s, a, rw) {
			return false
		}
	}
	if v.Force {
		c.force(s)
		c.say(s, "released %v by force: %v", s.lock, c.forceRelease(v, lease.Holder()))
	}
	return true
}

func (c *caller) forceRelease(v *Visit, holder string) error {
	ctx, ttl := context.Background(), redlock.WithTTL(v.TTL) // of the tombstone
	switch l := v.Lock; l.Kind {
	case node.Mutex:
		return c.client.Group(l.Names, ttl).ForceRelease(ctx, holder)
	case node.Semaphore:
		return c.client.Semaphore(l.Names[0], l.Permits, ttl).ForceRelease(ctx, holder)
	default:
		return c.client.RWMutex(l.Names[0], ttl).ForceRelease(ctx, holder)
	}
}

func (v *Visit) options() []redlock.Option {
	opts := []redlock.Option{redlock.WithTTL(v.TTL), redlock.WithAutoExtend(v.Extend), redlock.WithFair(v.Lock.Fair)}
	if v.Least > 0 {
		opts = append(opts, redlock.WithMinHold(v.Least))
	}
	if v.Most > 0 {
		opts = append(opts, redlock.WithMaxHold(v.Most))
	}
	if v.Tries > 0 {
		opts = append(opts, redlock.WithRetry(redlock.RetryPolicy{Attempts: v.Tries}))
	}
	if v.Do && v.Wait > 0 {
		opts = append(opts, redlock.WithWait(v.Wait))
	}
	return opts
}

// handle returns the lock of a visit. For readers and writers, it also returns the read-write lock, which a downgrade
// needs.
func (c *caller) handle(v *Visit) (redlock.Locker, *redlock.RWMutex) {
	opts := v.options()
	name := v.Lock.Names[0]
	rw := c.client.RWMutex(name, opts...)
	switch {
	case v.Lock.Kind == node.Semaphore:
		return c.client.Semaphore(name, v.Lock.Permits, opts...), nil
	case v.Lock.Kind == node.Reader:
		reader := rw.Reader()
		return reader, rw
	case v.Lock.Kind == node.Writer:
		writer := rw.Writer()
		return writer, rw
	case len(v.Lock.Names) > 1:
		return c.client.Group(v.Lock.Names, opts...), nil
	default:
		return c.client.Mutex(name, opts...), nil
	}
}

// over is called when a lease has ended.
func (c *caller) over(s *stay) {
	cause := context.Cause(s.lease.Context())
	if !errors.Is(cause, redlock.ErrReleased) {
		c.lost(s, cause)
	}
}

// act does something with a lease. It returns false if the client was killed.
func (c *caller) act(s *stay, a Act, rw *redlock.RWMutex) bool {
	if a.Verb != Use && !c.pause(s.lease.Context(), a.After) {
		return false
	}
	ctx := context.Background()
	switch a.Verb {
	case Use:
		return c.use(s, a.After)
	case Extend:
		c.say(s, "extends %v by %v", s.lock, a.TTL)
		err := s.lease.Extend(ctx, a.TTL)
		c.say(s, "extended %v, for %v: %v", s.lock, s.lease.Validity(), err)
		if err == nil {
			c.extended(s)
		}
	case Verify:
		c.say(s, "verified %v: %v", s.lock, s.lease.Verify(ctx))
	case Downgrade:
		if s.lock.Kind == node.Writer {
			c.say(s, "downgrades %v", s.lock)
			c.reads(s)
			c.say(s, "downgraded to %v: %v", s.lock, rw.Downgrade(ctx, s.lease))
		}
	}
	return true
}

// use changes what the lock protects. If others may hold the lock too, it only waits as long.
func (c *caller) use(s *stay, d time.Duration) bool {
	if !s.lock.excludes(s.lock) {
		return c.pause(s.lease.Context(), d)
	}
	var changes []change
	for _, fenced := range []bool{true, false} {
		if x, ok := c.read(s, fenced); ok {
			changes = append(changes, x)
		}
	}
	if !c.pause(context.Background(), d) { // even after the end of the lease
		return false
	}
	for _, x := range changes {
		c.write(x)
	}
	return true
}
