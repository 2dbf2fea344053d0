package redlock

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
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

// delay is the pause after an attempt. The first attempt is number 1.
func (p RetryPolicy) delay(attempt int, chance drift.Chance) time.Duration {
	grown := min(float64(p.Delay)*math.Pow(p.Multiplier, float64(attempt-1)), float64(p.MaxDelay))
	return time.Duration(grown) + chance.Below(2*p.Jitter+1) - p.Jitter
}

// outageDelay is the pause after a number of failures in a row without a quorum. It doubles each time.
func (p RetryPolicy) outageDelay(failure int, chance drift.Chance) time.Duration {
	p.Multiplier = max(p.Multiplier, 2)
	return p.delay(failure, chance)
}

// shortSplits is how often in a row a split is followed by a short pause. By then one of the callers should have won.
// Otherwise somebody has died while it had some of the masters.
const shortSplits = 7

// splitDelay is the pause after a split: several callers had some of the masters each, and nobody had a majority. split
// counts the splits in a row. The caller with the oldest attempt tries again when the others have released what they
// had, and the others wait longer. The random part doubles each time. So one caller gets ahead of the others, however
// many there are, even if they do not know of each other.
func splitDelay(split int, last quorum.Result, chance drift.Chance) time.Duration {
	away := last.RoundTrip
	if last.Younger {
		away *= 2
	}
	return away + chance.Below(time.Millisecond<<min(split, shortSplits-1))
}

// freeIn is the time until a majority of the masters could be free: their holds have ended, and so have the
// reservations of those ahead in line. It is negative if this is not known.
func freeIn(res quorum.Result) time.Duration {
	if res.Scattered {
		return -1
	}
	var ends []time.Duration
	free := 0
	for _, v := range res.Votes {
		switch {
		case v.Verdict == node.Granted:
			free++
		case (v.Reason == node.Held || v.Reason == node.Ahead) && v.TTL >= 0:
			ends = append(ends, v.TTL+time.Millisecond) // Redis deletes a key after its last millisecond
		}
	}
	missing := quorum.Size(len(res.Votes)) - free
	if missing < 1 || missing > len(ends) {
		return -1
	}
	slices.Sort(ends)
	return ends[missing-1]
}

// inARow adds 1 if it has happened again, and otherwise starts at 0.
func inARow(count int, again bool) int {
	if !again {
		return 0
	}
	return count + 1
}
