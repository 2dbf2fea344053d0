package fencing_test

import (
	"errors"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/fencing/redisguard"
	"github.com/redquorum/locks/internal/testsupport/fencingtest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestRedis(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t, 1, "--databases", "100")[0] // one for each guard
	var used atomic.Int32
	fresh := func(t *testing.T) *redis.Client {
		rdb := redis.NewClient(&redis.Options{Addr: server.Addr, DB: int(used.Add(1))})
		t.Cleanup(func() { _ = rdb.Close() })
		return rdb
	}
	t.Run("guard", func(t *testing.T) {
		t.Parallel()
		fencingtest.Run(t, func(t *testing.T) fencing.Guard { return redisguard.New(fresh(t)) })
	})
	for name, test := range map[string]func(*testing.T, *redis.Client){
		"a value is written with its token, and not with a lower one": setInOrder,
		"plain commands change the value, not the token":              plainCommands,
		"a token's key that holds no token is an error":               noToken,
		"many setters with tokens out of order":                       manySetters,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, fresh(t))
		})
	}
}

func wantValue(t *testing.T, rdb redis.UniversalClient, key, want string) {
	t.Helper()
	if got, err := rdb.Get(t.Context(), key).Result(); err != nil || got != want {
		t.Errorf("%s is %q, %v; want %q", key, got, err, want)
	}
}

func setInOrder(t *testing.T, rdb *redis.Client) {
	guard := redisguard.New(rdb)
	for _, step := range []struct {
		value any
		token fencing.Token
		want  error
		now   string
	}{
		{"draft", 33, nil, "draft"},
		{[]byte("draft 2"), 33, nil, "draft 2"},
		{"final", 34, nil, "final"},
		{"draft 3", 33, fencing.ErrStale, "final"},
		{7, 35, nil, "7"},
	} {
		if err := guard.Set(t.Context(), "report", step.value, step.token); !errors.Is(err, step.want) {
			t.Errorf("Set(%v, %d): %v, want %v", step.value, step.token, err, step.want)
		}
		wantValue(t, rdb, "report", step.now)
	}
	if err := guard.Check(t.Context(), "report", 34); !errors.Is(err, fencing.ErrStale) {
		t.Errorf("Check does not know what Set has seen: %v", err)
	}
	if ttl := rdb.TTL(t.Context(), "{report}:fencing:report").Val(); ttl != -1 {
		t.Errorf("the token has a TTL: %v", ttl)
	}
}

func plainCommands(t *testing.T, rdb *redis.Client) {
	guard := redisguard.New(rdb)
	for what, command := range map[string]func() error{
		"SET": func() error { return rdb.Set(t.Context(), "report", "plain", time.Hour).Err() },
		"DEL": func() error { return rdb.Del(t.Context(), "report").Err() },
	} {
		if err := guard.Set(t.Context(), "report", "final", 34); err != nil {
			t.Fatal(err)
		}
		if err := command(); err != nil {
			t.Fatal(err)
		}
		if err := guard.Set(t.Context(), "report", "draft", 33); !errors.Is(err, fencing.ErrStale) {
			t.Errorf("after %s: %v, want ErrStale", what, err)
		}
		if err := guard.Set(t.Context(), "report", "final", 34); err != nil {
			t.Errorf("after %s: %v", what, err)
		}
		wantValue(t, rdb, "report", "final")
		if ttl := rdb.TTL(t.Context(), "report").Val(); ttl != -1 {
			t.Errorf("after %s: the value has a TTL of %v", what, ttl)
		}
	}
	if err := rdb.ScriptFlush(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	if err := guard.Set(t.Context(), "report", "next", 35); err != nil {
		t.Errorf("after SCRIPT FLUSH: %v", err)
	}
}

func noToken(t *testing.T, rdb *redis.Client) {
	const key = "{report}:fencing:report"
	guard := redisguard.New(rdb)
	for _, garbage := range []string{"", "x", "-1", "1.5", " 1", "0x1", strings.Repeat("9", 30)} {
		if err := rdb.Set(t.Context(), key, garbage, 0).Err(); err != nil {
			t.Fatal(err)
		}
		if err := guard.Set(t.Context(), "report", "final", 34); err == nil || errors.Is(err, fencing.ErrStale) {
			t.Errorf("Set over %q: %v", garbage, err)
		}
	}
	rdb.Del(t.Context(), key)
	rdb.LPush(t.Context(), key, 1)
	if err := guard.Set(t.Context(), "report", "final", 34); !redis.HasErrorPrefix(err, "WRONGTYPE") {
		t.Errorf("Set over a list: %v", err)
	}
	if n := rdb.Exists(t.Context(), "report").Val(); n != 0 {
		t.Error("a value was written")
	}
}

// Everybody who reads the value sees it only rise.
func manySetters(t *testing.T, rdb *redis.Client) {
	const setters, tokens = 8, 200
	guard := redisguard.New(rdb)
	var wg sync.WaitGroup
	for w := range setters {
		rng := rand.New(rand.NewPCG(4, uint64(w)))
		wg.Go(func() {
			last := 0
			for _, i := range rng.Perm(tokens) {
				err := guard.Set(t.Context(), "a", i+1, fencing.Token(i+1))
				if err != nil && !errors.Is(err, fencing.ErrStale) {
					t.Error(err)
				}
				now, err := rdb.Get(t.Context(), "a").Int()
				if err != nil || now < last {
					t.Errorf("%d after %d, %v", now, last, err)
				}
				last = now
			}
		})
	}
	wg.Wait()
	wantValue(t, rdb, "a", strconv.Itoa(tokens))
}

func TestRedisRefusesAProcessThatWasPaused(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t, 1)[0]
	pausedProcess(t, "redis", server.Addr)
	wantValue(t, server.DB, report, "final, again")
}

// The value and its token are in one slot, whatever the key. Otherwise the cluster would refuse the script.
func TestRedisCluster(t *testing.T) {
	t.Parallel()
	_, cluster := redistest.StartCluster(t, 2)
	guard := redisguard.New(cluster)
	for _, key := range []string{"", "a", "{a}", "x{a}y", "{x", "x}", "}{", "{}", "{}a", "a}b{", "{{x}}y", "ä", "\x00"} {
		if err := guard.Set(t.Context(), key, "value of "+key, 34); err != nil {
			t.Errorf("Set(%q): %v", key, err)
		}
		wantValue(t, cluster, key, "value of "+key)
		if err := guard.Check(t.Context(), key, 33); !errors.Is(err, fencing.ErrStale) {
			t.Errorf("Check(%q): %v, want ErrStale", key, err)
		}
	}
}
