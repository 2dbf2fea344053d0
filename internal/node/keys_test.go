package node_test

import (
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/hashslot"
	"github.com/redquorum/locks/internal/node"
)

func TestKeys_Layout(t *testing.T) {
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

// Processes of different releases must find each other's tombstones.
func TestKeys_KeepFormatOfTombstone(t *testing.T) {
	k, err := node.NewKeys("lock", "a")
	if got, want := string(k.AppendTombstone(nil, "holder")), "{lock:a}:redlock:gone:holder"; err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestEntry_FindsTombstone(t *testing.T) {
	const holder = "id job {5}: a b"
	for _, prefix := range []string{"lock", "", "{app}:locks"} {
		for _, name := range []string{"a", "a:b:c", "{user}:7", "{x", "x}", "{}", "a b"} {
			for _, p := range []node.Primitive{node.Mutex, node.Semaphore, node.Writer} {
				k, err := node.NewKeys(prefix, name)
				got := string(node.Entry{Key: k.For(p).Copies, Hold: "W " + holder}.AppendTombstone(nil))
				if want := string(k.AppendTombstone(nil, holder)); err != nil || got != want {
					t.Errorf("%v: %q, want %q: %v", p, got, want, err)
				}
			}
		}
	}
}

func TestNewKeys_RejectsDerivedKey(t *testing.T) {
	victim, err := node.NewKeys("", "a")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{victim.Fence, string(victim.AppendTombstone(nil, "holder")), "{a}:redlock:anything"} {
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
		mine := []string{k.Lock, k.Fence, string(k.AppendTombstone(nil, holder))}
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
			for _, b := range []string{o.Lock, o.Fence, string(o.AppendTombstone(nil, holder))} {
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

func FuzzParseKey_InvertsNewKeys(f *testing.F) {
	for _, prefix := range []string{"", "lock", "{app}", "a}b"} {
		for _, name := range []string{"a", "a:b:c", "{a}:b", "a}", "{", "{}:redlock:fence", "x{a}:redlock:rw:line", "\x00\xff"} {
			f.Add(prefix, name)
		}
	}
	f.Fuzz(func(t *testing.T, prefix, name string) {
		m, err := node.NewKeys(prefix, name)
		if err != nil {
			t.Skip(err)
		}
		s, rw := m.For(node.Semaphore), m.For(node.Writer)
		for p, keys := range map[node.Primitive][]string{
			node.Mutex:     {m.Lock, m.Queue, m.Copies},
			node.Semaphore: {s.Expiries, s.Queue, s.Copies},
			node.Writer:    {rw.Readers, rw.Writer, rw.Queue, rw.Copies},
		} {
			for _, key := range keys {
				ref, ok := node.ParseKey(prefix, key)
				if !ok || ref != (node.LockRef{Name: name, Primitive: p}) || !strings.Contains(key, m.Lock) {
					t.Errorf("ParseKey(%q, %q) = %v, %v; want the %v %q", prefix, key, ref, ok, p, name)
				}
			}
		}
		for _, key := range []string{m.Fence, m.Waiters, s.Issued, string(m.AppendTombstone(nil, "holder")), node.RecordKey(prefix)} {
			if ref, ok := node.ParseKey(prefix, key); ok {
				t.Errorf("ParseKey(%q, %q) = %v, want no lock", prefix, key, ref)
			}
		}
	})
}
