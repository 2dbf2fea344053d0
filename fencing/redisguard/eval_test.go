package redisguard_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/fencing/redisguard"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

const counter = "{a}:count"

func wantCount(t *testing.T, rdb redis.Cmdable, want int) {
	t.Helper()
	if got, err := rdb.Get(t.Context(), counter).Int(); err != nil || got != want {
		t.Errorf("the count is %d (%v), want %d", got, err, want)
	}
}

func increment(t *testing.T, guard *redisguard.Guard, token fencing.Token, names ...string) error {
	t.Helper()
	_, err := guard.Eval(t.Context(), names, token, `redis.call('INCR', KEYS[1])`, []string{counter})
	return err
}

func TestEval_ChecksAndRecordsEveryName(t *testing.T) {
	t.Parallel()
	rdb := redistest.Start(t, 1)[0].DB
	guard := redisguard.New(rdb)
	for range 2 {
		if err := increment(t, guard, 34, "b", "c"); err != nil {
			t.Fatal(err)
		}
	}
	for what, err := range map[string]error{
		"last name":  increment(t, guard, 33, "a", "b"),
		"first name": increment(t, guard, 33, "c", "d"),
		"SetUnder":   guard.SetUnder(t.Context(), "c", counter, 0, 33),
	} {
		if !errors.Is(err, fencing.ErrStale) {
			t.Errorf("%s: %v, want ErrStale", what, err)
		}
	}
	wantCount(t, rdb, 2)
}

func TestEval_ReturnsReplyOfScript(t *testing.T) {
	t.Parallel()
	guard := redisguard.New(redistest.Start(t, 1)[0].DB)
	for script, want := range map[string]string{
		"-- no reply":                         "<nil> <nil>",
		"return {KEYS, ARGV, '%s'}":           "[[k] [v 2] %s] <nil>",
		"return '35'":                         "35 <nil>",
		"return redis.error_reply('TOO low')": `<nil> redisguard: "a,b": token 34: TOO low`,
		"\n\nerror('on purpose')":             "user_script:3",
	} {
		got := fmt.Sprintln(guard.Eval(t.Context(), []string{"a", "b"}, 34, script, []string{"k"}, "v", 2))
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", script, got, want)
		}
	}
}

func TestEval_StaleTokenRunsNoPartOfScript(t *testing.T) {
	t.Parallel()
	rdb := redistest.Start(t, 1)[0].DB
	guard := redisguard.New(rdb)
	if err := increment(t, guard, 34, "a"); err != nil {
		t.Fatal(err)
	}
	const write = ` redis.call('DEL', '` + counter + `') `
	for _, script := range []string{
		write,
		write + "end",
		write + "--[[",
		"end" + write + "if false then",
		"return 1\nend" + write + "for _ = 1, 0 do",
	} {
		if _, err := guard.Eval(t.Context(), []string{"a"}, 33, script, []string{counter}); err == nil {
			t.Errorf("%q has succeeded", script)
		}
		wantCount(t, rdb, 1)
	}
}

func TestEval_RejectsInvalidArguments(t *testing.T) {
	ring := redis.NewRing(&redis.RingOptions{})
	_ = ring.Close() // only the arguments matter
	for want, test := range map[string]struct {
		client      redis.Scripter
		names, keys []string
		token       fencing.Token
	}{
		"no name":                {ring, nil, []string{"a"}, 34},
		`"b" needs the hash tag`: {ring, []string{"a", "b"}, nil, 34},
		`"c" needs the hash tag`: {ring, []string{"a"}, []string{"{a}:1", "c"}, 34},
		"token of another key":   {ring, []string{"a"}, []string{"{a}:fencing:a"}, 34},
		"not a token":            {ring, []string{"a"}, nil, 0},
		"no Process method":      {&fakeScripter{}, []string{"a"}, nil, 34},
	} {
		_, err := redisguard.New(test.client).Eval(t.Context(), test.names, test.token, "", test.keys)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
