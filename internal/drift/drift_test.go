package drift_test

import (
	"math/rand/v2"
	"testing"
	"testing/quick"
	"time"

	"github.com/redquorum/locks/internal/drift"
)

func TestValidity_DeductsElapsedAndDrift(t *testing.T) {
	for _, tt := range []struct {
		name         string
		ttl, elapsed time.Duration
		factor       float64
		want         time.Duration
	}{
		{"ten seconds, one per cent", 10 * time.Second, 0, 0.01, 9898 * time.Millisecond},
		{"a round of 200 ms", 10 * time.Second, 200 * time.Millisecond, 0.01, 9698 * time.Millisecond},
		{"no factor leaves the floor", time.Second, 0, 0, 998 * time.Millisecond},
		{"the least TTL", 10 * time.Millisecond, 0, 0.01, 7900 * time.Microsecond},
		{"used up to the microsecond", 100 * time.Millisecond, 97 * time.Millisecond, 0.01, 0},
		{"round as long as the lease", time.Second, time.Second, 0.01, -12 * time.Millisecond},
	} {
		if got := drift.Validity(tt.ttl, tt.elapsed, tt.factor); got != tt.want {
			t.Errorf("%s: Validity(%v, %v, %v) = %v, want %v", tt.name, tt.ttl, tt.elapsed, tt.factor, got, tt.want)
		}
	}
}

func TestValidity_NoneAfterTTL(t *testing.T) {
	property := func(ttl, over uint32, factor uint8) bool {
		ttlD, elapsed := time.Duration(ttl), time.Duration(ttl)+time.Duration(over)
		return drift.Validity(ttlD, elapsed, float64(factor)/512) <= 0
	}
	if err := quick.Check(property, nil); err != nil {
		t.Error(err)
	}
}

// The lease ends before a node frees the lock, even if the node's clock is fast by the drift factor (I4).
func TestValidity_EndsBeforeNodeExpiry(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	below := drift.Rand(rng.Int64N).Below
	for range 100_000 {
		ttl := 10*time.Millisecond + below(time.Hour)
		factor := rng.Float64() * 0.1
		sent := below(ttl)               // from t0 until the node gets the operation
		round := sent + below(ttl)       // from t0 until the round is won
		rate := 1 + factor*rng.Float64() // the node's clock is faster than ours by up to the factor
		granularity := time.Millisecond  // Redis counts whole milliseconds
		expiry := sent + time.Duration(float64(ttl-granularity)/rate)
		if deadline := round + drift.Validity(ttl, round, factor); deadline >= expiry {
			t.Fatalf("ttl %v, factor %v, sent %v, round %v: trusted until %v, but free on the node at %v",
				ttl, factor, sent, round, deadline, expiry)
		}
	}
}
