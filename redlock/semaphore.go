package redlock

import (
	"context"

	"github.com/redquorum/locks/internal/node"
)

// MaxPermits is the maximum number of permits of a semaphore.
const MaxPermits = 1 << 20

// Semaphore is a lock that several can hold at a time: as many as it has permits, and never one more. Use it like a
// Mutex. It is always fair: permits are granted in the order in which callers began to wait.
type Semaphore struct{ spec lockSpec }

// Semaphore returns the semaphore called name, with 1 to MaxPermits permits. It does no I/O. If an argument is not
// acceptable, the first call of the semaphore returns an error that matches ErrInvalid. Semaphores cannot have
// WithMinHold or WithFence.
//
// Give the same number of permits everywhere. If callers disagree, there can be as many holders as the largest number
// says.
//
// A semaphore with many permits is as fast as one with few. If you need a mutex and a permit, take the mutex first.
// Otherwise your permit is idle while you wait for the mutex.
func (c *Client) Semaphore(name string, permits int, opts ...Option) *Semaphore {
	s := new(Semaphore)
	ls := &s.spec
	ls.init(c, node.Semaphore, []string{name}, opts)
	ls.permits = permits
	if ls.err == nil && (permits < 1 || permits > MaxPermits) {
		ls.err = invalidError("acquire", name, "the semaphore has %d permits, it must be 1 to %d", permits, MaxPermits)
	}
	return s
}

// Acquire waits for a permit, as Mutex.Acquire does for a lock. Each lease has a fencing token of its own, but you
// cannot use it to order the holders, as they work side by side.
func (s *Semaphore) Acquire(ctx context.Context) (*Lease, error) { return s.spec.acquire(ctx) }

// TryAcquire tries to get a permit and does not wait, as Mutex.TryAcquire does. It does not overtake those who wait.
func (s *Semaphore) TryAcquire(ctx context.Context) (*Lease, error) { return s.spec.tryAcquire(ctx) }

// Inspect tells who holds permits, as Mutex.Inspect does.
func (s *Semaphore) Inspect(ctx context.Context) (*Status, error) { return s.spec.inspect(ctx) }

// ForceRelease takes a permit away from its holder, as Mutex.ForceRelease does.
func (s *Semaphore) ForceRelease(ctx context.Context, holder string) error {
	return s.spec.forceRelease(ctx, holder)
}
