package redisguard_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/fencing/redisguard"
)

// fakeScripter returns a fixed reply to every script. The integration module tests the script against real servers.
type fakeScripter struct {
	redis.Scripter // nil; only EvalSha is called
	reply          any
	err            error
	keys           []string // of the last script
}

func (s *fakeScripter) EvalSha(_ context.Context, _ string, keys []string, _ ...any) *redis.Cmd {
	s.keys = keys
	return redis.NewCmdResult(s.reply, s.err)
}

func TestGuard_AcceptsOnlyEchoedToken(t *testing.T) {
	errTest := errors.New("on purpose")
	for name, test := range map[string]struct {
		reply           any
		err             error
		accepted, stale bool
	}{
		"the token":       {reply: "34", accepted: true},
		"a higher one":    {reply: "35", stale: true},
		"a lower one":     {reply: "33"},
		"a number":        {reply: int64(34)},
		"one":             {reply: int64(1)},
		"a list":          {reply: []any{"34"}},
		"OK":              {reply: "OK"},
		"nothing":         {reply: ""},
		"too much":        {reply: strings.Repeat("9", 30)},
		"nil":             {err: redis.Nil},
		"an error":        {err: errTest},
		"a reply as well": {reply: "34", err: errTest},
	} {
		t.Run(name, func(t *testing.T) {
			guard := redisguard.New(&fakeScripter{reply: test.reply, err: test.err})
			for call, err := range map[string]error{
				"Check": guard.Check(t.Context(), "report", 34),
				"Set":   guard.Set(t.Context(), "report", "final", 34),
			} {
				if test.accepted != (err == nil) || test.stale != errors.Is(err, fencing.ErrStale) ||
					test.err != nil && !errors.Is(err, test.err) {
					t.Errorf("%s: %v", call, err)
				}
			}
		})
	}
}

func TestSet_DeclaresKeys(t *testing.T) {
	for key, token := range map[string]string{
		"report":     "{report}:fencing:report",
		"{user:7}:a": "{user:7}:fencing:{user:7}:a",
		"a{b}c":      "{b}:fencing:a{b}c",
		"a}b":        "{20658}:fencing:a}b",
	} {
		s := &fakeScripter{reply: "34"}
		if err := redisguard.New(s).Set(t.Context(), key, "final", 34); err != nil {
			t.Error(err)
		}
		if len(s.keys) != 2 || s.keys[0] != token || s.keys[1] != key {
			t.Errorf("%q: the keys are %q, want %q and its own", key, s.keys, token)
		}
	}
}

func TestSet_RejectsTokenKey(t *testing.T) {
	s := &fakeScripter{reply: "34"}
	guard := redisguard.New(s)
	if err := guard.Check(t.Context(), "report", 34); err != nil {
		t.Fatal(err)
	}
	if err := guard.Set(t.Context(), s.keys[0], "final", 34); err == nil || !strings.Contains(err.Error(), "token of another key") {
		t.Errorf("Set(%q): %v", s.keys[0], err)
	}
}

func TestSetUnder_RequiresCommonHashTagOnShards(t *testing.T) {
	ring, cluster := redis.NewRing(&redis.RingOptions{}), redis.NewClusterClient(&redis.ClusterOptions{})
	for _, c := range []redis.UniversalClient{ring, cluster} {
		_ = c.Close() // only the arguments matter
		for key, invalid := range map[string]bool{"stock:count": true, "{stock}:count": false, "stock": false} {
			err := redisguard.New(c).SetUnder(t.Context(), "stock", key, 7, 34)
			if errors.Is(err, fencing.ErrInvalid) != invalid {
				t.Errorf("%T, key %q: %v", c, key, err)
			}
		}
	}
}
