package redlock

import (
	"context"

	"github.com/redquorum/locks/internal/node"
)

// RWMutex is a lock that many can hold to read, or one to write.
//
// It is always fair. While a writer waits, new readers wait behind it. The writer gets the lock when the readers before
// it have ended. After it, all readers that wait ahead of the next writer get the lock together.
//
// It is not re-entrant. If you hold it to read and acquire it again, you may wait for ever, behind a writer that waits
// for you. To write after reading, release first: see ErrWouldDeadlock. To read after writing, use Downgrade.
type RWMutex struct{ reader, writer lockSpec }

// RWMutex returns the read-write lock called name. It does no I/O. If the name or an option is not acceptable, the
// first call of the lock returns an error that matches ErrInvalid. Read-write locks cannot have WithMinHold.
func (c *Client) RWMutex(name string, opts ...Option) *RWMutex {
	m := new(RWMutex)
	m.reader.init(c, node.Reader, []string{name}, opts)
	m.writer.init(c, node.Writer, []string{name}, opts)
	return m
}

// Reader returns the lock for readers. Many can hold it at a time. Each has its own lease, with its own TTL and token.
func (rw *RWMutex) Reader() Locker { return rwLocker{&rw.reader} }

// Writer returns the lock for writers. One can hold it at a time, and only without readers. Its token is greater than
// those of all readers and writers before it.
func (rw *RWMutex) Writer() Locker { return rwLocker{&rw.writer} }

// rwLocker is the Locker of one rwLocker. Its methods work like those of a Mutex, but TryAcquire does not overtake those who
// wait.
type rwLocker struct{ spec *lockSpec }

func (s rwLocker) Acquire(ctx context.Context) (*Lease, error) { return s.spec.acquire(ctx) }

func (s rwLocker) TryAcquire(ctx context.Context) (*Lease, error) { return s.spec.tryAcquire(ctx) }

func (s rwLocker) Inspect(ctx context.Context) (*Status, error) { return s.spec.inspect(ctx) }

// Downgrade turns the lease of a writer into that of a reader. No other writer can get in between, and readers that
// wait get in at once. The lease keeps its token, and lasts for its TTL from now.
//
// From now on you may only read, even if Downgrade fails. It returns nil if a majority of the masters has confirmed it;
// the next extension tells the others. Otherwise the error is that of Lease.Extend. It matches ErrInvalid, and nothing
// has changed, if l is not a writer's lease of this lock and client.
func (rw *RWMutex) Downgrade(ctx context.Context, l *Lease) (err error) {
	endCall := rw.writer.beginCall(ctx, "Downgrade", rw.writer.config.ttl)
	defer func() { endCall(nil, err) }()
	switch {
	case rw.writer.err != nil:
		return rw.writer.err
	case l.orNone() == noLease:
		return noLease.endedError("downgrade")
	case l.claim.Primitive() == node.Reader && l.spec.primitive == node.Writer:
		return invalidError("downgrade", rw.writer.name, "the lease is already a reader's")
	case l.client != rw.writer.client || l.spec.primitive != node.Writer || l.spec.name != rw.writer.name:
		return invalidError("downgrade", rw.writer.name, "the lease belongs to the %[2]v %[1]q, not to the writer of this lock", l.spec.name, l.spec.primitive)
	}
	if err := l.beginOp(ctx, "downgrade"); err != nil {
		return err
	}
	l.claim.Downgrade()
	l.endOp()
	return l.extend(ctx, l.spec.config.ttl)
}

// Inspect tells who holds the lock, as Mutex.Inspect does.
func (rw *RWMutex) Inspect(ctx context.Context) (*Status, error) { return rw.writer.inspect(ctx) }

// ForceRelease takes the lock away from a holder, as Mutex.ForceRelease does.
func (rw *RWMutex) ForceRelease(ctx context.Context, holder string) error {
	return rw.writer.forceRelease(ctx, holder)
}
