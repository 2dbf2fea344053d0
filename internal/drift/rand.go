package drift

import "time"

// Rand returns a random number from 0 to n-1; n must be above 0. It keeps clients from doing the same thing at the
// same moment. Nothing secret depends on it.
type Rand func(n int64) int64

// Below returns a random duration that is shorter than d.
func (r Rand) Below(d time.Duration) time.Duration { return time.Duration(r(int64(d))) }
