package drift

import "time"

// Instant is a reading of a [Clock]. Only [Clock.Since] can measure the time elapsed since.
type Instant struct {
	// Wall is the wall clock time, including Go's monotonic reading.
	Wall time.Time
}

// Clock measures the age of a lease. It must include time during which the process or machine was suspended, because
// the lease keeps aging on the nodes.
//
// Simulated clients have clocks that run at their own rate. Timers always use package time.
type Clock interface {
	// Now reads the clock.
	Now() Instant
	// Since returns the time elapsed since start.
	Since(start Instant) time.Duration
}

// System is the machine's [Clock].
//
// It measures with both the monotonic and the wall clock, and uses the greater value. The monotonic clock stops while
// the machine is suspended, whereas the wall clock is corrected before any process resumes. After a host pauses a
// virtual machine, however, the wall clock is also wrong until it is next synchronized.
//
// Setting the wall clock back hides that much of a suspend from measurements that began earlier. Setting it forward
// ends leases early, which is safe.
type System struct{}

// Now implements [Clock].
func (System) Now() Instant { return Instant{Wall: time.Now()} }

// Since implements [Clock]. The result is never less than the monotonic elapsed time.
func (System) Since(start Instant) time.Duration {
	now := time.Now() // has both readings
	return max(now.Sub(start.Wall), now.Round(0).Sub(start.Wall.Round(0)))
}

// Plain is a [Clock] that uses [time.Since] alone. It suits in-memory masters, which share the client's process or
// [testing/synctest] bubble, where the machine's time is irrelevant.
type Plain struct{}

// Now implements [Clock].
func (Plain) Now() Instant { return Instant{Wall: time.Now()} }

// Since implements [Clock].
func (Plain) Since(start Instant) time.Duration { return time.Since(start.Wall) }
