package drift

import (
	"testing"
	"testing/synctest"
	"time"
	"unsafe"
)

// After a suspend, only the wall clock has moved on. After it was set back, only the monotonic clock has.
func TestSystem_UsesGreaterElapsedTime(t *testing.T) {
	for _, test := range []struct{ wall, monotonic time.Duration }{{time.Hour, 0}, {0, time.Hour}, {-time.Hour, time.Hour}} {
		start := System{}.Now()
		start.Wall = start.Wall.Add(-test.wall) // both readings
		(*struct {
			wall      uint64
			monotonic int64
			loc       *time.Location
		})(unsafe.Pointer(&start.Wall)).monotonic += int64(test.wall - test.monotonic)
		if d := time.Since(start.Wall); d < test.monotonic || d > test.monotonic+time.Minute {
			t.Fatalf("the monotonic clock saw %v, want %v", d, test.monotonic)
		}
		if d := (System{}).Since(start); d < time.Hour || d > time.Hour+time.Minute {
			t.Errorf("Since = %v after %v by the wall clock and %v by the monotonic one", d, test.wall, test.monotonic)
		}
	}
}

// Clients with real connections run in bubbles too. There, only time.Now moves.
func TestSystem_FollowsSynctest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := System{}.Now()
		time.Sleep(time.Hour)
		if d := (System{}).Since(start); d < time.Hour {
			t.Errorf("Since = %v after an hour in a bubble", d)
		}
	})
}

func TestSystem_CountsRunningTime(t *testing.T) {
	var clock System
	start, plain := clock.Now(), time.Now()
	for time.Since(plain) < time.Millisecond {
		continue
	}
	if d := clock.Since(start); d < time.Millisecond || d > time.Minute {
		t.Errorf("Since = %v after a millisecond", d)
	}
}
