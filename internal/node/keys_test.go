package node_test

import (
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/hashslot"
	"github.com/redquorum/locks/internal/node"
)

func TestKeys(t *testing.T) {
	for _, tt := range []struct{ prefix, name, lock, fence string }{
		{"lock", "invoice:42", "lock:invoice:42", "{lock:invoice:42}:redlock:fence"},
		{"lock", "{user}:7", "lock:{user}:7", "{user}:redlock:fence:lock:{user}:7"},
		{"lock", "{x", "lock:{x", "{lock:{x}:redlock:fence"},
		{"", "raw", "raw", "{raw}:redlock:fence"},
		{"", "{raw}", "{raw}", "{raw}:redlock:fence:{raw}"},
		{"lock", "a,b", "lock:a,b", "{lock:a,b}:redlock:fence"},
	} {
		k, err := node.NewKeys(tt.prefix, tt.name)
		if err != nil || k.Lock != tt.lock || k.Fence != tt.fence {
			t.Errorf("NewKeys(%q, %q) = %q, %q, %v; want %q, %q", tt.prefix, tt.name, k.Lock, k.Fence, err, tt.lock, tt.fence)
		}
	}
}

func TestANameThatLooksLikeADerivedKeyIsRefused(t *testing.T) {
	victim, err := node.NewKeys("", "a")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{victim.Fence, victim.Tombstone("holder"), "{a}:redlock:anything"} {
		if k, err := node.NewKeys("", name); err == nil {
			t.Errorf("NewKeys of %q gave %q", name, k.Lock)
		}
	}
	if _, err := node.NewKeys("lock", victim.Fence); err != nil {
		t.Errorf("under a prefix every name is fine, got %v", err)
	}
}

// No two names share a key, and all keys of a name are in the same slot of a cluster.
func FuzzKeys(f *testing.F) {
	for _, s := range []string{"a", "x:fence", "x}", "{x", "a,b", "{}", "a}b{", "{a}", "x{a}y", "}{", "{a}:redlock:fence", "é", "\x00"} {
		f.Add("lock", s, "a")
		f.Add("", s, "{a}:redlock:fence:a")
		f.Add("{p}", s, "b")
	}
	f.Add("", "", "0")
	const holder = "01890a5d-ac96-774b-bcce-b302099a8057"
	f.Fuzz(func(t *testing.T, prefix, name, other string) {
		k, err := node.NewKeys(prefix, name)
		if err != nil {
			return
		}
		mine := []string{k.Lock, k.Fence, k.Tombstone(holder)}
		for _, key := range mine {
			if hashslot.Of(key) != hashslot.Of(k.Lock) {
				t.Errorf("%q and %q are in different slots", key, k.Lock)
			}
		}
		o, err := node.NewKeys(prefix, other)
		if err != nil || other == name {
			return
		}
		for _, a := range mine {
			for _, b := range []string{o.Lock, o.Fence, o.Tombstone(holder)} {
				if a == b {
					t.Errorf("names %q and %q share the key %q", name, other, a)
				}
			}
		}
		if strings.HasPrefix(k.Fence, k.Lock) && k.Fence == k.Lock {
			t.Errorf("the fence of %q is its lock", name)
		}
	})
}

func TestTheLabelOfAHolder(t *testing.T) {
	const id = "0198c0de-0000-7000-8000-000000000000"
	for _, tt := range []struct{ holder, want string }{
		{node.Labeled(id, "web-3 (pid 7)"), "web-3 (pid 7)"},
		{node.Labeled(id, ""), ""},
		{"a2V5IG9mIHJlZHN5bmM=", ""},
		{"a holder of somebody else's, which is longer", ""},
	} {
		if got := node.LabelOf(tt.holder); got != tt.want {
			t.Errorf("%q has the label %q, want %q", tt.holder, got, tt.want)
		}
	}
}
