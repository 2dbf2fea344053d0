package hashslot_test

import (
	"testing"

	"github.com/redquorum/locks/internal/hashslot"
)

// The slots are from CLUSTER KEYSLOT.
func TestOf_MatchesRedis(t *testing.T) {
	for key, want := range map[string]uint16{
		"123456789": 12739, "foo": 12182, "{foo}bar": 12182, "a{foo}b": 12182, "{}foo": 9500,
		"foo{": 7673, "lock:a}b{": 13222, "{{x}}y": 11068,
	} {
		if got := hashslot.Of(key); got != want {
			t.Errorf("Of(%q) = %d, want %d", key, got, want)
		}
	}
}

// Every key has a tag that puts other keys into its slot.
func FuzzTag(f *testing.F) {
	for _, key := range []string{"", "a", "{a}", "x{a}y", "{x", "x}", "}{", "{}", "{}a", "a}b{", "{{x}}y", "é", "\x00"} {
		f.Add(key, ":rest")
		f.Add(key, "}{"+key)
	}
	f.Fuzz(func(t *testing.T, key, rest string) {
		other := "{" + hashslot.Tag(key) + "}" + rest
		if got, want := hashslot.Of(other), hashslot.Of(key); got != want {
			t.Errorf("%q is in slot %d, and %q in %d", other, got, key, want)
		}
	})
}
