package demo

import (
	"bytes"
	"strings"
	"testing"
	"time"
)

func TestLedger_ComparesHolds(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		what  string
		holds []hold // in the order in which they end
		want  tally
	}{
		{"one after the other", []hold{{"a", "1", 1, 0, 4}, {"a", "2", 2, 5, 5}, {"a", "2", 3, 6, 9}}, tally{leases: 3, handOvers: 1}},
		{"ends that touch", []hold{{"a", "1", 1, 0, 4}, {"a", "2", 2, 4, 4}, {"a", "1", 3, 4, 9}}, tally{leases: 3, handOvers: 2}},
		{"different names", []hold{{"a", "1", 2, 0, 9}, {"b", "2", 1, 3, 5}}, tally{leases: 2}},
		{"overlap", []hold{{"a", "1", 1, 0, 4}, {"a", "2", 2, 3, 9}}, tally{leases: 2, handOvers: 1, overlaps: 1}},
		{"one within the other", []hold{{"a", "2", 2, 3, 4}, {"a", "1", 1, 0, 9}}, tally{leases: 2, handOvers: 1, overlaps: 1}},
		{"overlap with an earlier one", []hold{{"a", "1", 1, 0, 1}, {"a", "2", 2, 4, 9}, {"a", "3", 3, 3, 5}}, tally{leases: 3, handOvers: 2, overlaps: 1}},
		{"token given twice", []hold{{"a", "1", 7, 0, 4}, {"a", "2", 7, 5, 9}}, tally{leases: 2, handOvers: 1, outOfOrder: 1}},
		{"lower token", []hold{{"a", "1", 7, 0, 1}, {"a", "2", 8, 2, 3}, {"a", "3", 7, 5, 9}}, tally{leases: 3, handOvers: 2, outOfOrder: 1}},
	} {
		var out bytes.Buffer
		l := newLedger(&out)
		for _, h := range tt.holds {
			l.beginHold(h)
			l.endHold(h)
		}
		if got := l.tally(); got != tt.want || strings.Count(out.String(), "THE LOCK FAILED") != got.violations() {
			t.Errorf("%s: got %+v, want %+v\n%s", tt.what, got, tt.want, out.String())
		}
	}
}

func TestLedger_ClassifiesWrites(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	l := newLedger(&out)
	old, successor := hold{"a", "1", 1, 0, 4}, hold{"a", "2", 2, 5, 9}
	l.recordAccepted(old, hold{})
	l.recordAccepted(successor, old)
	l.recordAccepted(successor, successor)
	l.recordRefused(old, false)
	if got, want := l.tally(), (tally{staleRefused: 1}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	l.recordAccepted(old, successor)
	l.recordRefused(successor, true)
	if got, want := l.tally(), (tally{staleRefused: 1, staleAccepted: 1, validRefused: 1}); got != want {
		t.Errorf("got %+v, want %+v\n%s", got, want, out.String())
	}
}

func TestLedger_DescribesOverlap(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	l := newLedger(&out)
	l.endHold(hold{"orders", "worker 2", 8, 2 * time.Second, 4 * time.Second})
	l.endHold(hold{"orders", "worker 1", 7, time.Second, 3 * time.Second})
	want := "orders: worker 1 (token 7) worked until 3.000000s, but worker 2 (token 8) from 2.000000s\n"
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("got %s, want %s", out.String(), want)
	}
}
