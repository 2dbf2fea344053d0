package timeouts

import (
	"testing"
	"time"
)

func TestMultiples_KeepTheirOrder(t *testing.T) {
	for rule, holds := range map[string]bool{
		"a server cannot vote twice in one round":             Contest >= max(LongRound, LateReply),
		"a shard outlasts the rounds that wait for it":        IdleShard >= max(LongRound, LateReply),
		"a connection can wait for as long as a round":        LateReply >= max(LongRound, Redirect),
		"a round learns why its login has failed":             Connect < LongRound,
		"a round learns which shard has failed its probe":     ClusterProbe < LongRound,
		"a login outlasts the calls that wait for it":         Login > Connect,
		"a map arrives in time if one hung server was asked":  SlowLogin+Round < Round+SlotMap && Round+SlotMap < Connect,
		"a try outlasts a rival that waits for a slow master": Split > Round,
		"a map arrives in time if one TLS handshake hangs":    SlowLogin+ShortHandshake < Connect,
		"a card leaves Close the time for a release":          LastCard+Round <= Close,
	} {
		if !holds {
			t.Errorf("no longer true: %s", rule)
		}
	}
}

func TestOf_IsExact(t *testing.T) {
	for _, d := range []time.Duration{7, 500 * time.Millisecond, 10 * 366 * 24 * time.Hour} {
		if got, want := [...]time.Duration{LateReply.Of(d), Connect.Of(d), LastCard.Of(d)}, [...]time.Duration{8 * d, d * 7 / 2, d / 5}; got != want {
			t.Errorf("%v: got %v, want %v", d, got, want)
		}
	}
}
