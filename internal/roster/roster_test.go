package roster

import (
	"math/bits"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
)

func TestMajoritiesIntersect_MatchesBruteForce(t *testing.T) {
	majorities := func(masters uint) (all []uint) { // as bit sets
		for subset := masters; subset > 0; subset = (subset - 1) & masters {
			if 2*bits.OnesCount(subset) > bits.OnesCount(masters) {
				all = append(all, subset)
			}
		}
		return all
	}
	for n := 1; n <= 7; n++ {
		for m := 1; m <= 7; m++ {
			for shared := range min(n, m) + 1 {
				want := true
				for _, a := range majorities(1<<n - 1) {
					for _, b := range majorities((1<<m - 1) << (n - shared)) {
						want = want && a&b != 0
					}
				}
				if got := majoritiesIntersect(n, m, shared); got != want {
					t.Errorf("%d and %d masters with %d in common: %t, want %t", n, m, shared, got, want)
				}
			}
		}
	}
}

var now = time.Unix(1e9, 0)

// repliesOf returns a reply for each word: "-" is no reply, "?" a server without INFO, "A" the server A, "A*" one that
// has just started, and "A<B" one that was the replica of B.
func repliesOf(servers string) (replies []node.Vote) {
	for word := range strings.FieldsSeq(servers) {
		id, predecessor, _ := strings.Cut(word, "<")
		s := &node.Server{Time: now, Info: map[string]string{
			"run_id": id, "master_replid": "of " + id, "master_replid2": "0000", "uptime_in_seconds": "3600",
		}}
		switch {
		case word == "-":
			s = nil
		case word == "?":
			s.Info = nil
		case strings.HasSuffix(word, "*"):
			s.Info["uptime_in_seconds"] = "31"
		case predecessor != "":
			s.Info["master_replid2"] = "of " + predecessor
		}
		replies = append(replies, node.Vote{Server: s})
	}
	return replies
}

func cardOf(servers string) *node.Card {
	card := Card{Nodes: strings.Fields(servers)}.Encode(repliesOf(servers))
	card.Time = now.Add(-30 * time.Second)
	return card
}

func TestMerge_DoubtCausesNoMismatch(t *testing.T) {
	for _, c := range []struct {
		writer, reader string
		want           bool
	}{
		{"A", "A B C", true},
		{"A B C", "A B D", true},
		{"A B C", "A B C D E", true},
		{"?", "? ? ?", true},
		{"A B -", "A D E", true},
		{"A B C", "A C B", false},
		{"A B C", "A B C D", false},
		{"A B -", "A B D", false},
		{"A B C", "A B -", false},
		{"A B C", "A B ?", false},
		{"A B C", "A B D*", false},
		{"A B C", "A B D<C", false},
		{"A B D<C", "A B C", false},
		{"A", "D", false}, // it has the card, so it has inherited the data of A
	} {
		replies := repliesOf(c.reader)
		replies[0].Server.Cards = []node.Card{*cardOf(c.writer)}
		if all := Merge(Card{}, replies); len(all) != 1 || all[0].Mismatch() != c.want {
			t.Errorf("%s read by %s: want one entry with mismatch %t", c.writer, c.reader, c.want)
		}
	}
}

func TestMerge_DatabaseIsPartOfMaster(t *testing.T) {
	for _, c := range []struct {
		writer, reader []int
		want           bool
	}{
		{[]int{2, 2, 2}, []int{2, 0, 0}, true},
		{[]int{2, 2, 2}, []int{2, 2, 0}, true},
		{[]int{2, 0, 1}, []int{2, 0, 1}, false},
		{[]int{2, UnknownDB, 2}, []int{2, 0, UnknownDB}, false},
		{nil, []int{2, 2, 2}, false}, // a card of format 4
	} {
		replies := repliesOf("A B C")
		replies[0].Server.Cards = []node.Card{*Card{Nodes: []string{"a", "b", "c"}, DBs: c.writer}.Encode(replies)}
		if all := Merge(Card{DBs: c.reader}, replies); len(all) != 1 || all[0].Mismatch() != c.want {
			t.Errorf("%v read by %v: want one entry with mismatch %t", c.writer, c.reader, c.want)
		}
	}
}

func TestMerge_NewestCopyCounts(t *testing.T) {
	replies := repliesOf("A B C")
	for i, age := range []time.Duration{time.Hour, time.Second, time.Minute} {
		card := Card{Label: strconv.Itoa(i), Nodes: []string{"a"}}.Encode(repliesOf("A"))
		replies[i].Server.Cards = []node.Card{{Text: card.Text, Time: now.Add(-age)}}
	}
	if all := Merge(Card{}, replies); len(all) != 1 || all[0].Label != "1" || all[0].Age != time.Second || len(all[0].FoundOn) != 3 {
		t.Errorf("%d entries, the first of which is %+v", len(all), all[0])
	}
}

func TestMerge_SkipsInvalidCards(t *testing.T) {
	for text, valid := range map[string]bool{
		`1 {"nodes":["a"],"servers":[["x"]],"fieldOfLaterRelease":1}`: true,
		`1 {"nodes":["a"],"servers":[["x"]],"maxTTL":-1}`:             false,
		`1 {"nodes":["a"],"servers":[["x"]],"label":7}`:               false,
		`1 {"nodes":["a"]}`: false, `1 null`: false, `1 {`: false, ``: false,
	} {
		replies := repliesOf("A")
		replies[0].Server.Cards = []node.Card{{Text: text, Time: now}}
		if got := len(Merge(Card{}, replies)) == 1; got != valid {
			t.Errorf("%q: accepted %t, want %t", text, got, valid)
		}
	}
}

func TestDistinct_KeepsWhatDiffers(t *testing.T) {
	nodes := []string{"localhost:6379"}
	newest, restarted := &Entry{Card: Card{Nodes: nodes}}, &Entry{Card: Card{Nodes: nodes, Label: "earlier"}}
	want := []*Entry{
		newest, {Card: Card{Nodes: nodes}, Disjoint: true}, {Card: Card{Nodes: nodes, MaxTTL: 1}},
		{Card: Card{Nodes: nodes, Version: "v2"}}, {Card: Card{Nodes: []string{"b"}}},
	}
	if got := Distinct(append(slices.Clone(want), restarted)); !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestEncode_IDIgnoresOrderNamesAndLabel(t *testing.T) {
	idOf := func(c Card, servers string) string { return strings.Fields(c.Encode(repliesOf(servers)).Text)[0] }
	id := idOf(Card{}, "A B")
	if idOf(Card{Label: "other", Nodes: []string{"b", "a"}}, "B A") != id {
		t.Error("one configuration has two IDs")
	}
	if idOf(Card{}, "A C") == id || idOf(Card{MaxTTL: 1}, "A B") == id || idOf(Card{Version: "v2"}, "A B") == id ||
		idOf(Card{DBs: []int{0, 2}}, "A B") == idOf(Card{DBs: []int{2, 0}}, "A B") {
		t.Error("two configurations share an ID")
	}
}

func TestEncode_OmitsUselessCard(t *testing.T) {
	if (Card{}).Encode(repliesOf("- -")) != nil {
		t.Error("a card without any reply")
	}
	if (Card{Nodes: []string{strings.Repeat("a", node.MaxCardLen)}}).Encode(repliesOf("A")) != nil {
		t.Error("an oversized card")
	}
}
