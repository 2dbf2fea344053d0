package admission

import (
	"testing"
	"time"
)

func TestChoose(t *testing.T) {
	const roundTrip = 100 * ms
	overload := func(*queueState) {}
	for _, tt := range []struct {
		name           string
		left           time.Duration
		change         func(s *queueState)
		want, wantFIFO choice
	}{
		{"in time", 2 * roundTrip, overload, admitFirst, admitFirst},
		{"just late", 2*roundTrip - 1, overload, admitLast, refuseFirst},
		{"late", roundTrip, overload, admitLast, refuseFirst},
		{"hopeless", roundTrip - 1, overload, refuseFirst, refuseFirst},
		{"before callers fail", ms, func(s *queueState) { s.areFailing = false }, admitLast, admitFirst},
		{"after a stall", 2 * ms, func(s *queueState) { s.lasting = ms }, admitLast, admitFirst},
		{"expected to be canceled", ms, func(s *queueState) { s.hasDeadline = false }, admitLast, admitFirst},
		{"without a limit", -ms, func(s *queueState) { s.isLimited, s.hasDeadline = false, false }, admitFirst, admitFirst},
		{"outdated round trip", ms, func(s *queueState) { s.isMeasured = false }, admitFirst, admitFirst},
	} {
		for mayOvertake, want := range map[bool]choice{true: tt.want, false: tt.wantFIFO} {
			s := queueState{
				left: tt.left, isLimited: true, hasDeadline: true, latest: roundTrip, lasting: roundTrip, isMeasured: true,
				areFailing: true, mayOvertake: mayOvertake,
			}
			tt.change(&s)
			if choose(s) != want {
				t.Errorf("%s: choose(%+v) = %d, want %d", tt.name, s, choose(s), want)
			}
		}
	}
}
