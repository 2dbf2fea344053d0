// Package fakelock provides an in-memory backend for testing code that uses package [redlock], without Redis.
//
//	func TestSell_SeatTaken(t *testing.T) {
//		fake := fakelock.New(t)
//		fake.Hold("seat:A1") // another buyer holds the lock
//		err := NewBoxOffice(fake.Client()).Sell(t.Context(), "A1")
//		if !errors.Is(err, ErrTaken) {
//			t.Fatalf("Sell = %v, want ErrTaken", err)
//		}
//	}
//
// [Fake.Client] is a real [redlock.Client] whose in-memory masters run the production Lua scripts, so errors, fencing
// tokens and wait queues behave as in production. [Fake.Hold] simulates contention, [Fake.Lose] a lost lease, and
// [Fake.Node] a failing master. For a guide, see
// https://github.com/redquorum/locks/blob/HEAD/docs/testing.md.
//
// # Time
//
// Inside a [testing/synctest] bubble, leases expire in virtual time. Call [New] inside the bubble, with the bubble's t.
// Outside a bubble, the fake uses real time.
//
// # Concurrency
//
// All methods are safe for concurrent use. Each fake has its own masters, so tests can run in parallel.
package fakelock
