package node_test

import (
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/node"
)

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
		for _, key := range []string{m.Fence, m.Waiters, s.Issued, m.Tombstone("holder"), node.RecordKey(prefix)} {
			if ref, ok := node.ParseKey(prefix, key); ok {
				t.Errorf("ParseKey(%q, %q) = %v, want no lock", prefix, key, ref)
			}
		}
	})
}
