package script

import (
	"fmt"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
)

func acquireOf(t *testing.T, name string) *node.Op {
	t.Helper()
	keys, err := node.NewKeys("lock", name)
	if err != nil {
		t.Fatal(err)
	}
	return &node.Op{Kind: node.Acquire, Keys: []node.Keys{keys}, Holder: "h", TTL: time.Second}
}

// A name is data, even if it looks like the protocol.
func TestCommand_RESPMatchesWords(t *testing.T) {
	var c Command
	for _, name := range []string{"a much longer name than the next", "a\r\n$3\r\nDEL\r\n", "\x00\xff"} {
		words := c.Set(false, acquireOf(t, name)).Words()
		want := fmt.Sprintf("*%d\r\n", len(words))
		for _, word := range words {
			want += fmt.Sprintf("$%d\r\n%v\r\n", len(fmt.Sprint(word)), word)
		}
		if got := string(c.AppendRESP(nil)); got != want {
			t.Errorf("%q:\n got %q\nwant %q", name, got, want)
		}
	}
}

func TestCommand_AllocatesNothing(t *testing.T) {
	batched, general := acquireOf(t, "a"), acquireOf(t, "b")
	general.Fair = true
	var c Command
	var buffer []byte
	for _, ops := range [][]*node.Op{{batched}, {general}} {
		if n := testing.AllocsPerRun(10, func() { buffer = c.Set(false, ops...).AppendRESP(buffer[:0]) }); n > 0 {
			t.Errorf("fair %v: %v allocations", ops[0].Fair, n)
		}
	}
}
