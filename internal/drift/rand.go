package drift

import "time"

// Rand returns a random number in [0, n); n must be positive. It provides jitter and need not be cryptographically
// secure.
type Rand func(n int64) int64

// Below returns a random duration in [0, d); d must be positive.
func (r Rand) Below(d time.Duration) time.Duration { return time.Duration(r(int64(d))) }
