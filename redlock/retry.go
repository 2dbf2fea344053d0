package redlock

import (
	"fmt"
	"math"
	"time"
)

// RetryPolicy says how Acquire tries again while somebody else holds the lock. Fields that are 0 have their default.
//
// Acquire tries earlier if the lock is released or its TTL ends. If others are ahead in line, it tries less often, up
// to MaxDelay.
type RetryPolicy struct {
	Attempts   int           // maximum number of attempts; 0: no limit
	Delay      time.Duration // time between two attempts; default 200 ms
	Jitter     time.Duration // the delay varies by up to ± this; default half of Delay, at most Delay
	Multiplier float64       // the delay is multiplied by this after every attempt; default 1
	MaxDelay   time.Duration // the delay does not grow beyond this; default 5 s, or Delay if that is longer
}

// problem says what is not acceptable, or returns "".
func (p RetryPolicy) problem() string {
	filled := p.withDefaults()
	switch {
	case p.Attempts < 0:
		return fmt.Sprintf("WithRetry: Attempts is %d, the minimum is 0 (no limit)", p.Attempts)
	case p.Delay != 0 && (p.Delay < time.Millisecond || p.Delay > MaxDuration):
		return fmt.Sprintf("WithRetry: Delay is %v, it must be between 1ms and %v (a number without a unit means nanoseconds)", p.Delay, MaxDuration)
	case p.Jitter < 0 || p.Jitter > filled.Delay:
		return fmt.Sprintf("WithRetry: Jitter is %v, it must be between 0 and Delay, which is %v", p.Jitter, filled.Delay)
	case math.IsNaN(p.Multiplier) || p.Multiplier != 0 && p.Multiplier < 1:
		return fmt.Sprintf("WithRetry: Multiplier is %v, the minimum is 1", p.Multiplier)
	case p.MaxDelay != 0 && (p.MaxDelay < filled.Delay || p.MaxDelay > MaxDuration):
		return fmt.Sprintf("WithRetry: MaxDelay is %v, it must be between Delay, which is %v, and %v", p.MaxDelay, filled.Delay, MaxDuration)
	}
	return ""
}

func (p RetryPolicy) withDefaults() RetryPolicy {
	if p.Delay == 0 {
		p.Delay = defaultRetryDelay
	}
	if p.Jitter == 0 {
		p.Jitter = p.Delay / 2
	}
	if p.Multiplier == 0 {
		p.Multiplier = 1
	}
	if p.MaxDelay == 0 {
		p.MaxDelay = max(defaultMaxDelay, p.Delay)
	}
	return p
}
