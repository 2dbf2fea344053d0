package simtest

import (
	"time"

	"github.com/redquorum/locks/internal/drift"
)

// A clock is a simulated client's clock, with its own rate and offset. It is also the client's random source, whose
// values depend on the time rather than on goroutine scheduling.
type clock struct {
	seed   uint64
	start  time.Time     // of the run
	rate   float64       // 1.01 is 1% fast
	offset time.Duration // at the start of the run
}

// Now reads the clock.
func (c *clock) Now() drift.Instant {
	return drift.Instant{Wall: c.start.Add(c.offset + time.Duration(float64(time.Since(c.start))*c.rate))}
}

// Since returns how long ago start was, by this clock.
func (c *clock) Since(start drift.Instant) time.Duration { return c.Now().Wall.Sub(start.Wall) }

// Int64N returns a pseudorandom number in [0, n).
func (c *clock) Int64N(n int64) int64 {
	return int64(mix(c.seed, uint64(time.Since(c.start)), uint64(n)) % uint64(n))
}

// mix returns a hash of its arguments. It uses the finalizer of SplitMix64 (Steele, Lea, Flood, 2014).
func mix(parts ...uint64) uint64 {
	h := uint64(0x9e3779b97f4a7c15)
	for _, p := range parts {
		h += p + 0x9e3779b97f4a7c15
		h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
		h = (h ^ h>>27) * 0x94d049bb133111eb
		h ^= h >> 31
	}
	return h
}
