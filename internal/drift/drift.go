// Package drift computes how long a client may rely on a lock despite clock drift. It also defines the sources of time
// and randomness, which simulations replace.
package drift

import "time"

// Floor is the fixed part of the drift allowance: one millisecond for the granularity of key expiry in Redis, and one
// for scheduling. "Distributed Locks with Redis" (redis.io) also suggests a few milliseconds.
const Floor = 2 * time.Millisecond

// Allowance returns the margin for clock drift that is deducted from ttl: ttl·factor plus [Floor]. A factor of 0.01
// tolerates clock rates that differ by one percent.
func Allowance(ttl time.Duration, factor float64) time.Duration {
	return time.Duration(float64(ttl)*factor) + Floor
}

// Validity returns what remains of a lease of ttl, given the time elapsed since just before its first message:
//
//	ttl − elapsed − ttl·factor − 2 ms
//
// Nodes start counting only when they receive the message, so the lease ends before its keys expire on any of them
// (I4). A result of zero or less means that there is no lease.
func Validity(ttl, elapsed time.Duration, factor float64) time.Duration {
	return ttl - elapsed - Allowance(ttl, factor)
}
