// Package redisguard keeps values in Redis, and refuses writes with old fencing tokens.
//
// [Guard.SetUnder] checks the token under the name of the lock and writes the value in one script, so no newer holder
// can come between the two. Any Redis will do, not only the masters of your locks.
//
// # Where the tokens are
//
// The token of the name report is in {report}:fencing:report, in the same cluster slot as the key report. If the name
// has a hash tag, that one is used. A name such as a}b cannot stand between braces, so a number takes its place.
//
// Tokens never expire: without its token, an old holder could write a key again. One small key therefore remains for
// each name passed to Check or SetUnder and each key passed to Set. You can delete it once no earlier holder can still
// be alive, not even a paused one.
//
// # What to avoid
//
// A plain SET, DEL or EXPIRE of the value is not checked. It does not change the token either.
//
// If the key with the token is lost, the next writer is accepted, whoever it is. This happens by DEL, FLUSHALL,
// eviction by an allkeys policy, a restart without persistence, and a failover to a replica that has missed the last
// write.
package redisguard

import (
	"context"
	_ "embed"
	"fmt"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/hashslot"
)

//go:embed guard.lua
var guardSource string

var guardScript = redis.NewScript(guardSource)

// tokenInfix is between the hash tag and the key in the name of a token's key.
const tokenInfix = ":fencing:"

// Guard is a fencing.Guard that keeps its tokens in Redis. It is safe for concurrent use, by any number of processes.
type Guard struct {
	client redis.Scripter
}

var _ fencing.Guard = (*Guard)(nil)

// New returns a guard that uses c: a *redis.Client, a *redis.ClusterClient or anything else that runs scripts on a
// master. It does no I/O. c stays yours, and its time limits apply. A call stops at the end of its context only if you
// set redis.Options.ContextTimeoutEnabled.
func New(c redis.Scripter) *Guard {
	return &Guard{client: c}
}

// Set is [Guard.SetUnder] with key as the name. Prefer SetUnder unless the lock is named like the key: Set does not see
// the token that redlock.WithFence records under another name, and accepts a stale write until the next holder has
// written the same key.
func (g *Guard) Set(ctx context.Context, key string, value any, t fencing.Token) error {
	return g.SetUnder(ctx, key, key, value, t)
}

// SetUnder sets key to value, like SET without options, unless a higher token was accepted for name, the name of the
// lock. Always write a key under the same name. value can be anything that go-redis accepts: a string, a []byte, a
// number, an encoding.BinaryMarshaler.
//
// With a *redis.ClusterClient or *redis.Ring, name and key must share a hash tag, as "stock" and "{stock}:count" do.
// Otherwise nothing is written and the error matches [fencing.ErrInvalid].
//
// The error matches fencing.ErrStale if a higher token was seen. Then nothing was written. It matches ctx.Err() if ctx
// had ended before. With any other error the value may have been written, as the answer may have been lost. Then the
// same holder may write again.
func (g *Guard) SetUnder(ctx context.Context, name, key string, value any, t fencing.Token) error {
	if tag, rest, ok := strings.Cut(key, "}"); ok && strings.HasPrefix(tag, "{") && strings.HasPrefix(rest, tokenInfix) {
		return fmt.Errorf("redisguard: the key %q could be the token of another key: choose one that does not begin with a hash tag followed by %q", key, tokenInfix)
	}
	switch g.client.(type) {
	case *redis.ClusterClient, *redis.Ring: // a ring would silently write the value to the token's shard
		if tag := hashslot.Tag(name); tag != hashslot.Tag(key) {
			return fmt.Errorf("%w: key %q needs the hash tag {%s} of lock %q", fencing.ErrInvalid, key, tag, name)
		}
	}
	return g.runScript(ctx, name, t, []string{tokenKey(name), key}, int64(t), value)
}

// Check accepts t unless a higher token was accepted for name: see fencing.Guard. A name has the same token as the key
// of that name in Set.
func (g *Guard) Check(ctx context.Context, name string, t fencing.Token) error {
	return g.runScript(ctx, name, t, []string{tokenKey(name)}, int64(t))
}

func (g *Guard) runScript(ctx context.Context, name string, t fencing.Token, keys []string, args ...any) error {
	if err := ctx.Err(); err != nil {
		return uncheckedError(name, t, err)
	}
	if t <= 0 {
		return fmt.Errorf("redisguard: %q: %d is not a token: tokens are positive", name, t)
	}
	reply, err := guardScript.Run(ctx, g.client, keys, args...).Text()
	if err != nil {
		return uncheckedError(name, t, err)
	}
	highest, err := strconv.ParseInt(reply, 10, 64)
	switch seen := fencing.Token(highest); {
	case err != nil || seen < t:
		return uncheckedError(name, t, fmt.Errorf("unexpected reply: %.40q", reply))
	case seen > t:
		return fmt.Errorf("%w: %q: %d is lower than %d, the highest seen", fencing.ErrStale, name, t, seen)
	default:
		return nil
	}
}

// tokenKey is the key with the token, in the same hash slot as key.
func tokenKey(key string) string {
	return "{" + hashslot.Tag(key) + "}" + tokenInfix + key
}

// uncheckedError is the error if there was no usable answer. The script may have run.
func uncheckedError(name string, t fencing.Token, err error) error {
	return fmt.Errorf("redisguard: %q: token %d: %w", name, t, err)
}
