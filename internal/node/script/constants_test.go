package script

import (
	"strings"
	"testing"
)

// With overlapping names, the text of a script would depend on the iteration order of the map.
func TestConstants_NamesDoNotOverlap(t *testing.T) {
	for name := range constants {
		for other := range constants {
			if name != other && strings.Contains(name, other) {
				t.Errorf("%s contains %s", name, other)
			}
		}
	}
}
