package drift

import "time"

// TimerDelay returns d, but at least a nanosecond. In a synctest bubble, a timer that is already due fires on the
// goroutine that sets it, and two at once can crash the race detector (https://go.dev/issue/78156).
func TimerDelay(d time.Duration) time.Duration { return max(d, time.Nanosecond) }
