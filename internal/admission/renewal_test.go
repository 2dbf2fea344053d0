package admission

import (
	"testing"
	"time"
)

func TestRenewalLimit_ForgetsDelay(t *testing.T) {
	limit := NewRenewalLimit()
	limit.Observe(1, 2*time.Second, time.Second)
	during := limit.Needed()
	limit.Observe(1, time.Millisecond, time.Second)
	if during < 2*time.Second || limit.Needed() > time.Second {
		t.Errorf("a lease needs %v while renewals take 2 s, and %v afterwards", during, limit.Needed())
	}
}
