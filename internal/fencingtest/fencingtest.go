// Package fencingtest checks that a fencing.Guard does what the interface promises.
package fencingtest

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/redquorum/locks/fencing"
)

// GuardFunc is a function that serves as a guard.
type GuardFunc func(ctx context.Context, name string, t fencing.Token) error

// Check calls the function.
func (f GuardFunc) Check(ctx context.Context, name string, t fencing.Token) error {
	return f(ctx, name, t)
}

type verdict int

const (
	accepted verdict = iota
	stale
	invalidToken
)

// verdictOf says which of the three possible answers a guard has given. If it is none of them, the test fails.
func verdictOf(tb testing.TB, err error) verdict {
	tb.Helper()
	switch {
	case err == nil:
		return accepted
	case errors.Is(err, fencing.ErrStale):
		return stale
	case strings.Contains(err.Error(), "is not a token"):
		return invalidToken
	default:
		tb.Fatalf("unexpected error: %v", err)
		return 0
	}
}

// A step is one check and its expected result.
type step struct {
	name  string
	token fencing.Token
	want  verdict
}

var sequences = map[string][]step{
	"the first token of a name is accepted, however low": {
		{"a", 1, accepted},
	},
	"a higher token is accepted, a lower one refused for good": {
		{"a", 33, accepted},
		{"a", 34, accepted},
		{"a", 33, stale},
		{"a", 33, stale},
		{"a", 35, accepted},
	},
	"a holder may check its own token again": {
		{"a", 7, accepted},
		{"a", 7, accepted},
		{"a", 6, stale},
		{"a", 7, accepted},
	},
	"a refused token is not remembered": {
		{"a", 5, accepted},
		{"a", 4, stale},
		{"a", 5, accepted},
	},
	"tokens are compared as numbers, not as text": {
		{"a", 9, accepted},
		{"a", 10, accepted},
		{"a", 9, stale},
		{"a", 100, accepted},
		{"a", 99, stale},
	},
	"each name has tokens of its own": {
		{"a", 100, accepted},
		{"b", 1, accepted},
		{"", 2, accepted},
		{"a", 99, stale},
		{"b", 2, accepted},
		{"", 1, stale},
	},
	"names that look alike are different": {
		{"a", 9, accepted},
		{"A", 8, accepted},
		{"a ", 7, accepted},
		{"a}", 6, accepted},
		{"{a", 5, accepted},
		{"{a}", 4, accepted},
		{"ä", 3, accepted},
		{"a\u0308", 2, accepted},
		{"'; DROP TABLE fencing_tokens; --", 1, accepted},
		{strings.Repeat("a", 1000), 1, accepted},
		{"a", 8, stale},
	},
	"what is not positive is no token, and not stale": {
		{"a", 0, invalidToken},
		{"a", -1, invalidToken},
		{"a", math.MinInt64, invalidToken},
		{"a", 1, accepted},
		{"a", 0, invalidToken},
		{"a", -1, invalidToken},
	},
	"the greatest numbers are told apart": {
		{"a", math.MaxInt64 - 1, accepted},
		{"a", math.MaxInt64, accepted},
		{"a", math.MaxInt64, accepted},
		{"a", math.MaxInt64 - 1, stale},
	},
}

// Run tests a kind of guard. newGuard returns a guard that has seen no token yet, and that lives until the test ends.
func Run(t *testing.T, newGuard func(t *testing.T) fencing.Guard) {
	for name, steps := range sequences {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			guard := newGuard(t)
			for i, s := range steps {
				if got := verdictOf(t, guard.Check(t.Context(), s.name, s.token)); got != s.want {
					t.Errorf("step %d: Check(%.20q, %d): verdict %d, want %d", i, s.name, s.token, got, s.want)
				}
			}
		})
	}
	for name, test := range map[string]func(t *testing.T, guard fencing.Guard){
		"errors tell what was seen":                            testErrorText,
		"a check whose context ended decides nothing":          testDoneContext,
		"the highest of many concurrent checks is what counts": testConcurrentChecks,
		"tokens out of order":                                  testRandomOrder,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newGuard(t))
		})
	}
}

func testErrorText(t *testing.T, guard fencing.Guard) {
	if err := guard.Check(t.Context(), "orders/17", 34); err != nil {
		t.Fatal(err)
	}
	const (
		wantStale = `fencing: stale token: "orders/17": 33 is lower than 34, the highest seen`
		wantZero  = `: "orders/17": 0 is not a token: tokens are positive`
	)
	if err := guard.Check(t.Context(), "orders/17", 33); err == nil || err.Error() != wantStale {
		t.Errorf("stale: got  %v\nwant %s", err, wantStale)
	}
	if err := guard.Check(t.Context(), "orders/17", 0); err == nil || !strings.HasSuffix(err.Error(), wantZero) {
		t.Errorf("zero: got  %v\nwant %s", err, wantZero)
	}
}

// The guard must not say that the token is stale, and must not remember it.
func testDoneContext(t *testing.T, guard fencing.Guard) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()

	if err := guard.Check(t.Context(), "a", 2); err != nil {
		t.Fatal(err)
	}
	for _, ctx := range []context.Context{canceled, expired} {
		for _, token := range []fencing.Token{1, 2, 3} {
			err := guard.Check(ctx, "a", token)
			if !errors.Is(err, ctx.Err()) || errors.Is(err, fencing.ErrStale) {
				t.Errorf("Check(%d) = %v, want only %v", token, err, ctx.Err())
			}
		}
	}
	if err := guard.Check(t.Context(), "a", 2); err != nil {
		t.Errorf("the token 3 was remembered: %v", err)
	}
}

func testConcurrentChecks(t *testing.T, guard fencing.Guard) {
	const tokens = 50
	names := []string{"a", "b", "c"}
	var wg sync.WaitGroup
	for range 4 {
		for _, name := range names {
			wg.Go(func() {
				for i := range tokens {
					err := guard.Check(t.Context(), name, fencing.Token(i+1))
					if err != nil && !errors.Is(err, fencing.ErrStale) {
						t.Errorf("%s: %v", name, err)
					}
				}
			})
		}
	}
	wg.Wait()
	for _, name := range names {
		if err := guard.Check(t.Context(), name, tokens); err != nil {
			t.Errorf("%s: the highest token was refused: %v", name, err)
		}
		if err := guard.Check(t.Context(), name, tokens-1); !errors.Is(err, fencing.ErrStale) {
			t.Errorf("%s: a lower token: %v, want ErrStale", name, err)
		}
	}
}

func testRandomOrder(t *testing.T, guard fencing.Guard) {
	rng := rand.New(rand.NewPCG(1, 2))
	data := make([]byte, 200)
	for i := range data {
		data[i] = byte(rng.Uint32())
	}
	Compare(t, guard, data)
}

// Compare runs a sequence of checks, and compares the results with a model that remembers everything. Each check takes
// two bytes of data: a name and a token.
func Compare(t *testing.T, guard fencing.Guard, data []byte) {
	t.Helper()
	var history []step
	for i := 0; i+1 < len(data); i += 2 {
		s := step{name: string(rune('a' + data[i]%4)), token: fencing.Token(int8(data[i+1]))}
		s.want = modelVerdict(history, s.name, s.token)
		if got := verdictOf(t, guard.Check(t.Context(), s.name, s.token)); got != s.want {
			t.Fatalf("after %v: Check(%q, %d): verdict %d, want %d", history, s.name, s.token, got, s.want)
		}
		history = append(history, s)
	}
}

// modelVerdict decides like a guard, in the simplest way: it looks at all that was accepted before.
func modelVerdict(history []step, name string, token fencing.Token) verdict {
	if token <= 0 {
		return invalidToken
	}
	for _, s := range history {
		if s.name == name && s.want == accepted && s.token > token {
			return stale
		}
	}
	return accepted
}
