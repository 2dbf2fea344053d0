package fencing_test

import (
	"errors"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/testsupport/fencingtest"
	"github.com/redquorum/locks/internal/testsupport/locktest"
)

func TestMemoryGuard(t *testing.T) {
	t.Parallel()
	fencingtest.Run(t, func(*testing.T) fencing.Guard { return fencing.NewMemoryGuard() })
}

func TestMemoryGuard_ZeroValue(t *testing.T) {
	t.Parallel()
	var guard fencing.MemoryGuard
	if err := guard.Check(t.Context(), "a", 2); err != nil {
		t.Fatalf("first check: %v", err)
	}
	if err := guard.Check(t.Context(), "a", 1); !errors.Is(err, fencing.ErrStale) {
		t.Fatalf("lower token: %v, want ErrStale", err)
	}
}

func TestMemoryGuard_CopiesName(t *testing.T) {
	t.Parallel()
	guard := fencing.NewMemoryGuard()
	for _, token := range []fencing.Token{2, 3} { // updating a map's entry stores its key again
		name, overwrite := locktest.RequestString("report")
		locktest.WantErr(t, guard.Check(t.Context(), name, token), nil)
		overwrite()
		locktest.WantErr(t, guard.Check(t.Context(), "report", token-1), fencing.ErrStale)
	}
}

// Accepted tokens never decrease, regardless of how writers interleave.
func TestMemoryGuard_OrdersConcurrentWriters(t *testing.T) {
	t.Parallel()
	const writers, tokens = 8, 500
	var (
		guard   = fencing.NewMemoryGuard()
		storage sync.Mutex
		last    fencing.Token
		wg      sync.WaitGroup
	)
	for w := range writers {
		rng := rand.New(rand.NewPCG(1, uint64(w)))
		wg.Go(func() {
			for _, i := range rng.Perm(tokens) {
				token := fencing.Token(i + 1)
				storage.Lock()
				switch err := guard.Check(t.Context(), "a", token); {
				case err == nil && token < last:
					t.Errorf("%d was accepted after %d", token, last)
				case err == nil:
					last = token
				case token >= last:
					t.Errorf("%d was refused after %d: %v", token, last, err)
				}
				storage.Unlock()
			}
		})
	}
	wg.Wait()
	if last != tokens {
		t.Errorf("the last token accepted is %d, want %d", last, tokens)
	}
}

func FuzzMemoryGuard(f *testing.F) {
	f.Add([]byte{0, 1, 0, 2, 0, 1})
	f.Add([]byte{0, 5, 1, 4, 0, 5, 1, 3})
	f.Add([]byte{2, 0, 2, 255, 2, 127, 2, 128})
	f.Fuzz(func(t *testing.T, data []byte) { fencingtest.Compare(t, fencing.NewMemoryGuard(), data) })
}
