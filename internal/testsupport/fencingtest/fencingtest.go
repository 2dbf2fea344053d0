// Package fencingtest is a conformance suite for implementations of [fencing.Guard].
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

// GuardFunc adapts a function to [fencing.Guard].
type GuardFunc func(ctx context.Context, name string, t fencing.Token) error

// Check calls f.
func (f GuardFunc) Check(ctx context.Context, name string, t fencing.Token) error {
	return f(ctx, name, t)
}

type verdict string

const (
	accepted     verdict = "accepted"
	stale        verdict = "stale"
	invalidToken verdict = "invalid"
)

// verdictOf classifies the result of a check. It fails the test on an unexpected error.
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
		return ""
	}
}

// A step is one check and its expected result.
type step struct {
	name  string
	token fencing.Token
	want  verdict
}

var sequences = map[string][]step{
	"first token": {
		{"a", 1, accepted},
	},
	"higher and lower tokens": {
		{"a", 33, accepted},
		{"a", 34, accepted},
		{"a", 33, stale},
		{"a", 33, stale},
		{"a", 35, accepted},
	},
	"repeated token": {
		{"a", 7, accepted},
		{"a", 7, accepted},
		{"a", 6, stale},
		{"a", 7, accepted},
	},
	"stale token is not recorded": {
		{"a", 5, accepted},
		{"a", 4, stale},
		{"a", 5, accepted},
	},
	"numeric comparison": {
		{"a", 9, accepted},
		{"a", 10, accepted},
		{"a", 9, stale},
		{"a", 100, accepted},
		{"a", 99, stale},
	},
	"independent names": {
		{"a", 100, accepted},
		{"b", 1, accepted},
		{"", 2, accepted},
		{"a", 99, stale},
		{"b", 2, accepted},
		{"", 1, stale},
	},
	"similar names": {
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
	"non-positive tokens": {
		{"a", 0, invalidToken},
		{"a", -1, invalidToken},
		{"a", math.MinInt64, invalidToken},
		{"a", 1, accepted},
		{"a", 0, invalidToken},
		{"a", -1, invalidToken},
	},
	"largest tokens": {
		{"a", math.MaxInt64 - 1, accepted},
		{"a", math.MaxInt64, accepted},
		{"a", math.MaxInt64, accepted},
		{"a", math.MaxInt64 - 1, stale},
	},
}

// Run runs the conformance suite in parallel subtests. newGuard must return an empty guard that remains usable until
// its test ends.
func Run(t *testing.T, newGuard func(t *testing.T) fencing.Guard) {
	for name, steps := range sequences {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			guard := newGuard(t)
			for i, s := range steps {
				if got := verdictOf(t, guard.Check(t.Context(), s.name, s.token)); got != s.want {
					t.Errorf("step %d: Check(%.20q, %d): %s, want %s", i, s.name, s.token, got, s.want)
				}
			}
		})
	}
	for name, test := range map[string]func(t *testing.T, guard fencing.Guard){
		"error text":          testErrorText,
		"done context":        testDoneContext,
		"concurrent checks":   testConcurrentChecks,
		"tokens out of order": testRandomOrder,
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

// A check with a done context must neither report the token as stale nor record it.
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

// Compare runs the checks encoded in data against an empty guard and a reference model, and fails the test if they
// disagree. Each check takes two bytes: a name and a token.
func Compare(t *testing.T, guard fencing.Guard, data []byte) {
	t.Helper()
	var history []step
	for i := 0; i+1 < len(data); i += 2 {
		s := step{name: string(rune('a' + data[i]%4)), token: fencing.Token(int8(data[i+1]))}
		s.want = modelVerdict(history, s.name, s.token)
		if got := verdictOf(t, guard.Check(t.Context(), s.name, s.token)); got != s.want {
			t.Fatalf("after %v: Check(%q, %d): %s, want %s", history, s.name, s.token, got, s.want)
		}
		history = append(history, s)
	}
}

// modelVerdict derives the expected verdict from the full history of checks.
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
