package supervise

import (
	"testing"
	"time"
)

func TestStopPolicy_NextAction(t *testing.T) {
	const never = time.Duration(-1)
	p := newStopPolicy(10*time.Second, 5*time.Second, time.Minute)
	for _, test := range []struct {
		name                      string
		validity, held, sinceTerm time.Duration
		want                      action
	}{
		{"just extended", 9898 * time.Millisecond, 0, never, actionNone},
		{"extension due", 6500 * time.Millisecond, 0, never, actionNone},
		{"two seconds without an answer", 4500 * time.Millisecond, 0, never, actionNone},
		{"at risk", 3500 * time.Millisecond, 0, never, actionTerminate},
		{"asked already", 3400 * time.Millisecond, 0, 100 * time.Millisecond, actionNone},
		{"last moment", 200 * time.Millisecond, 0, 3300 * time.Millisecond, actionKill},
		{"last moment, not asked in time", 200 * time.Millisecond, 0, never, actionKill},
		{"over", 0, 0, never, actionKill},
		{"extended after all, and still not ended", 9 * time.Second, 0, 5 * time.Second, actionKill},
		{"before the end of the hold", 5300 * time.Millisecond, 54600 * time.Millisecond, never, actionNone},
		{"end of the hold", 5300 * time.Millisecond, 54700 * time.Millisecond, never, actionTerminate},
	} {
		if got := p.nextAction(test.validity, test.held, test.sinceTerm); got != test.want {
			t.Errorf("%s: got %d, want %d", test.name, got, test.want)
		}
	}
}

// For any settings, SIGTERM leaves room for two failed renewals, and polling delivers SIGKILL before expiry.
func TestStopPolicy_FitsLease(t *testing.T) {
	for _, ttl := range []time.Duration{10 * time.Millisecond, 100 * time.Millisecond, time.Second, 10 * time.Second, time.Hour} {
		for _, killAfter := range []time.Duration{0, time.Millisecond, 5 * time.Second, 24 * time.Hour} {
			for _, maxHold := range []time.Duration{0, 10 * time.Millisecond, time.Second, time.Hour} {
				p := newStopPolicy(ttl, killAfter, maxHold)
				tick := p.pollInterval()
				if p.margin <= 0 || tick <= 0 || tick > p.margin/2 {
					t.Errorf("ttl %v: margin %v, tick %v", ttl, p.margin, tick)
				}
				if p.grace > killAfter || p.grace+p.margin+tick > ttl/2 {
					t.Errorf("ttl %v, kill after %v: TERM with %v + %v left", ttl, killAfter, p.grace, p.margin)
				}
				if maxHold > 0 && (p.termAfter < maxHold/4 || p.termAfter > maxHold-p.margin-p.grace) {
					t.Errorf("ttl %v, kill after %v, max hold %v: TERM after %v", ttl, killAfter, maxHold, p.termAfter)
				}
			}
		}
	}
}
