// Package script implements every lock operation as a Lua script. It encodes an operation as the keys and arguments of
// its script, and decodes the reply into a vote. Package redisnode runs the scripts on Redis, package memnode in
// memory.
//
// A script is a concatenation of files from the lua directory: helpers first, then the step. Its upper-case constants,
// including the reply codes, are defined in constants.go.
//
// Each step names its keys and arguments at the top. Durations are in milliseconds. These arguments recur:
//
//	holder          the ID of the attempt
//	names           the number of names; the keys come in columns, so the lock of name i is KEYS[locks + i]
//	ttl             the TTL of the lock
//	token           the lease's fencing token, a lower bound for the fence counter
//	counterTTL      the minimum TTL of the fence counter; 0: no expiry
//	clientMicros    the client's clock, in µs
//	policy          see quarantine.lua; empty or absent without the restart guard
//	lifetime        how long the lock can last, see horizon.lua; unused or absent without the restart guard
//	tombstoneTTL    the TTL of the tombstone; 0: leave none
//	forceTombstone  1: leave it even if the lock was found, as more than one call may arrive late
//	waiter          the ID of the waiter; empty or absent if the caller does not wait
//	ticket          the ticket's number; 0: draw one
//	state           "new" if no master has seen the ticket, "settled" if its number counts, otherwise "drawn"
//	mode, channel   see queue.lua
package script
