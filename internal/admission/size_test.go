package admission

import (
	"testing"
	"time"
)

const (
	ms      = time.Millisecond
	timeout = 500 * ms
)

// feed gives s so many answers in each second for d, and returns the time afterwards.
func feed(s *size, now time.Time, perSecond int, d time.Duration, a answer) time.Time {
	for end := now.Add(d); now.Before(end); {
		now = now.Add(time.Second / time.Duration(perSecond))
		s.observe(a, now)
	}
	return now
}

// measured returns the size of a client that has been idle since an answer after that round trip.
func measured(roundTrip time.Duration) (*size, time.Time) {
	s, now := new(size), time.Now()
	s.observe(answer{roundTrip: roundTrip, tolerance: timeout}, now)
	return s, now.Add(time.Minute)
}

func TestSize_FollowsRateOfAnswers(t *testing.T) {
	for _, tt := range []struct {
		name string
		answer
		want int
	}{
		{"fast", answer{ms, timeout, false}, 50 + minSpare},
		{"fast, with a short deadline", answer{ms, 100 * ms, false}, 50 + minSpare},
		{"congested for a short deadline", answer{80 * ms, 100 * ms, false}, 10 + congestedSpare},
		{"fast, but abandoned", answer{ms, timeout, true}, 50 + minSpare},
		{"congested", answer{450 * ms, timeout, false}, 50 + congestedSpare},
		{"congested and abandoned", answer{450 * ms, timeout, true}, 25},
		{"beyond the tolerance", answer{600 * ms, timeout, false}, 25},
	} {
		s, now := measured(ms)
		if got := s.places(feed(s, now, 100, 10*time.Second, tt.answer)); got != tt.want {
			t.Errorf("%s: %d places at 100 answers per second, want %d", tt.name, got, tt.want)
		}
	}
}

func TestSize_StaysWithinBounds(t *testing.T) {
	for want, tt := range map[int]struct {
		perSecond int
		roundTrip time.Duration
	}{1: {1, time.Minute}, MaxInflight: {10_000, ms}} {
		s, now := measured(ms)
		now = feed(s, now, tt.perSecond, 5*time.Second, answer{roundTrip: tt.roundTrip, tolerance: timeout})
		if got := s.places(now); got != want {
			t.Errorf("%d places, want %d", got, want)
		}
	}
}

func TestSize_DistanceAddsSparePlaces(t *testing.T) {
	for roundTrip, want := range map[time.Duration]int{
		0: minSpare, 3 * ms: minSpare, distantRoundTrip / 2: MaxInflight / 4, 400 * ms: MaxInflight,
	} {
		if s, now := measured(roundTrip); s.places(now) != want {
			t.Errorf("%d places at %v, want %d", s.places(now), roundTrip, want)
		}
	}
}

func TestSize_ForgetsCongestion(t *testing.T) {
	s, now := measured(distantRoundTrip)
	s.observe(answer{roundTrip: timeout, tolerance: timeout}, now)
	if before, after := s.places(now.Add(recovery-ms)), s.places(now.Add(recovery)); before != congestedSpare || after != MaxInflight {
		t.Errorf("%d places just before the end of the recovery, and %d at its end", before, after)
	}
}

func TestSize_SparePlacesReturnGraduallyAfterHarm(t *testing.T) {
	s, now := measured(distantRoundTrip)
	now = feed(s, now, 1, 10*time.Second, answer{roundTrip: time.Second, tolerance: timeout})
	s.observe(answer{roundTrip: distantRoundTrip, tolerance: timeout}, now)
	if halfway, after := s.places(now.Add(recovery/2)), s.places(now.Add(recovery)); halfway != 21 || after != MaxInflight {
		t.Errorf("%d places after half of the recovery, and %d after all of it", halfway, after)
	}
}

func TestSize_FewHarmedCallersCostOthersNothing(t *testing.T) {
	s, now := measured(ms)
	for range 100 {
		s.observe(answer{roundTrip: 200 * ms, tolerance: 100 * ms, abandoned: true}, now)
		now = feed(s, now, 100, 100*ms, answer{roundTrip: 200 * ms, tolerance: timeout})
	}
	if got := s.places(now); got < 50+minSpare {
		t.Errorf("%d places at 100 answers per second", got)
	}
}
