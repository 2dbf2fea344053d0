// Package redlock provides distributed locks with fencing tokens, using the Redlock algorithm on independent Redis or
// Valkey masters.
//
//	client, err := redlock.Open([]string{"redis://10.0.0.1", "redis://10.0.0.2", "redis://10.0.0.3"})
//	if err != nil {
//		return err
//	}
//	defer client.Close()
//
//	err = redlock.Do(ctx, client.Mutex("invoice:42"), func(ctx context.Context) error {
//		lease, _ := redlock.FromContext(ctx)
//		return store.Write(ctx, invoice, lease.Token())
//	})
//
// A master, called a node in the API, is one independent server. A lock is held once a quorum, a majority of the
// masters, has granted it. The result is a [Lease], which expires after its TTL unless it is extended. [Do] manages the
// whole cycle: it acquires the lock, extends the lease while a function runs, cancels the function if the lease is
// lost, and releases the lock.
//
// # Primitives
//
//   - [Mutex] admits one holder.
//   - [Group] locks several names atomically.
//   - [Semaphore] admits a fixed number of holders.
//   - [RWMutex] admits many readers or one writer.
//
// Each works with [Do], which waits for the lock; [TryDo], which skips the work if the lock is taken; and [Lead], which
// elects a leader. For tests without Redis, see [github.com/redquorum/locks/testing/fakelock].
//
// # Guarantees
//
// Conflicting leases are never valid at the same time, fencing tokens increase, and locks stay available while a
// minority of the masters is down. This assumes, among other things, that the masters are independent, that all clients
// use the same masters and key prefix, that clock drift and skew are bounded ([WithDriftFactor], [WithFenceIdleTTL]),
// and that a master that loses data is quarantined ([WithRestartGuard]). The exact invariants and assumptions are in
// https://github.com/redquorum/locks/blob/HEAD/docs/guarantees.md.
//
// A lease cannot stop running code. A paused process may write after its lease has expired, and only the storage can
// reject that write, by checking [Lease.Token]. See package [fencing].
//
// # Concurrency
//
// Clients, locks and leases are safe for concurrent use. Locks are not reentrant (see [ErrWouldDeadlock]), except that the
// readers of an [RWMutex] can nest.
//
// A lease retains the values of the context it was acquired with, so do not pass one that a web framework recycles. In
// gin, pass c.Request.Context() rather than the *gin.Context; that also ends the wait when the request is canceled.
//
// # Errors
//
// Apart from those returned by the caller's own function, errors are of type [*Error]. Classify them with [errors.Is]:
// [ErrHeld] indicates another holder, [ErrNoQuorum] an outage, and [ErrLeaseLost] a lease that ended prematurely.
// [context.Canceled] and [context.DeadlineExceeded] originate only in the caller's context or the guard of [WithFence].
//
// # Time
//
// Durations sent to Redis are truncated to milliseconds.
//
// System suspend counts against a lease. A paused virtual machine detects the pause only when its wall clock is
// corrected, and may trust an expired lease until then. For the same reason, setting the wall clock forward ends leases
// early.
package redlock
