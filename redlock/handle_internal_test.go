package redlock

import (
	"errors"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

// pinnedHandles are for the name "a". Handles outlive upgrades, so these must never change.
var pinnedHandles = []struct {
	primitive node.Primitive
	detached  quorum.Detached
	handle    string
}{
	{node.Mutex, quorum.Detached{Holder: "old", TTL: 10 * time.Second}, "rl1.b2xk.10000.e8b68cd36ae6e28b"},
	{node.Semaphore, quorum.Detached{Holder: "old", TTL: 10 * time.Second, Slot: 7}, "rl1-7.b2xk.10000.abdc068c889e0770"},
}

func specNamedA(t *testing.T, p node.Primitive) *lockSpec {
	t.Helper()
	keys, err := node.NewKeys("lock", "a")
	if err != nil {
		t.Fatal(err)
	}
	return &lockSpec{primitive: p, name: "a", keys: []node.Keys{keys.For(p)}}
}

func TestFormatHandle_KeepsReleasedFormats(t *testing.T) {
	for _, pinned := range pinnedHandles {
		if got := specNamedA(t, pinned.primitive).formatHandle(pinned.detached); got != pinned.handle {
			t.Errorf("%v: handle %q, want %q", pinned.primitive, got, pinned.handle)
		}
	}
}

// The fuzzer cannot guess a checksum, so each lock must accept its own handle and nothing else.
func FuzzParseHandle_RejectsCorruption(f *testing.F) {
	for _, pinned := range pinnedHandles {
		f.Add(pinned.handle)
	}
	for _, head := range []string{"", "rl1", "rl1-", "rl1-6", "rl1-07", "rl1-+7", "rl1--7", "rl1-4294967303", "rl2-7"} {
		f.Add(head + ".b2xk.10000.abdc068c889e0770")
	}
	f.Fuzz(func(t *testing.T, handle string) {
		for _, pinned := range pinnedHandles {
			var want error
			if handle != pinned.handle {
				want = ErrInvalid
			}
			if _, err := specNamedA(t, pinned.primitive).parseHandle(handle); !errors.Is(err, want) {
				t.Errorf("%v: error %v, want %v", pinned.primitive, err, want)
			}
		}
	})
}

func FuzzParseHandle_InvertsFormat(f *testing.F) {
	for _, slot := range []int{-1, 0, MaxPermits - 1, MaxPermits} {
		f.Add("id web-3.example", int32(1), slot)
	}
	f.Fuzz(func(t *testing.T, holder string, millis int32, slot int) {
		ls := specNamedA(t, node.Semaphore)
		want := quorum.Detached{Holder: holder, TTL: time.Duration(millis) * time.Millisecond, Slot: slot}
		handle := ls.formatHandle(want)
		isValid := holder != "" && millis > 0 && 0 <= slot && slot < MaxPermits && len(handle) <= maxHandleLen
		if got, err := ls.parseHandle(handle); isValid && got != want || isValid == errors.Is(err, ErrInvalid) {
			t.Errorf("%+v is parsed as %+v, %v", want, got, err)
		}
	})
}
