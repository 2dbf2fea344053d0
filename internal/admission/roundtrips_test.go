package admission

import (
	"testing"
	"time"
)

func TestRoundTrips_TellStallFromLastingDelay(t *testing.T) {
	const fast, slow = ms, 400 * ms
	for name, tt := range map[string]struct{ apart, want time.Duration }{
		"a stall":                 {0, fast},
		"a stall and its backlog": {50 * ms, fast},
		"overlapping round trips": {slow / 2, slow},
		"successive round trips":  {slow, slow},
	} {
		var r roundTrips
		began := time.Now()
		r.observe(fast, began)
		r.observe(slow, began.Add(slow))
		r.observe(slow, began.Add(slow+tt.apart))
		if got := r.lasting(); got != tt.want {
			t.Errorf("%s: %v, want %v", name, got, tt.want)
		}
	}
}
