//go:build interop

// Package interop_test lets other Redlock libraries and this one compete for the same key. Each runs in its own
// process.
package interop_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"github.com/redquorum/locks/integration/internal/peers"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

const (
	rounds   = 50
	ttl      = time.Minute
	patience = 5 * time.Second // with a master, as the machine may be busy
)

// locker acquires the lock, and returns the function that releases it.
type locker func(ctx context.Context) (unlock func() error, err error)

// workers are the libraries that the test binary can use. Each runs in its own process.
var workers = map[string]func(urls []string, name string) (locker, error){
	"redlock": func(urls []string, name string) (locker, error) {
		client, err := redlock.Open(urls, redlock.WithKeyPrefix(""), redlock.WithTTL(ttl), redlock.WithNodeTimeout(patience))
		if err != nil {
			return nil, err
		}
		return func(ctx context.Context) (func() error, error) {
			lease, err := client.Mutex(name).Acquire(ctx)
			if err != nil {
				return nil, err
			}
			return func() error { return lease.Release(ctx) }, nil
		}, nil
	},
	"redsync": func(urls []string, name string) (locker, error) {
		sync, _, err := peers.Redsync(urls) // it ends with the process
		if err != nil {
			return nil, err
		}
		return func(ctx context.Context) (func() error, error) {
			m := sync.NewMutex(name, redsync.WithExpiry(ttl), redsync.WithTimeoutFactor(float64(patience)/float64(ttl)),
				redsync.WithTries(1_000_000), redsync.WithRetryDelay(10*time.Millisecond))
			if err := m.LockContext(ctx); err != nil {
				return nil, err
			}
			return func() error {
				if ok, err := m.Unlock(); !ok {
					return errors.Join(err, errors.New("it was lost"))
				}
				return nil
			}, nil
		}, nil
	},
}

func TestMain(m *testing.M) {
	library := os.Getenv("WORKER")
	if library == "" {
		os.Exit(m.Run())
	}
	if err := work(library); err != nil {
		fmt.Fprintln(os.Stderr, library+":", err)
		os.Exit(1)
	}
}

// work does some rounds under the lock, and notes if somebody else is inside too.
func work(library string) error {
	lock, err := workers[library](strings.Split(os.Getenv("NODES"), ","), os.Getenv("NAME"))
	if err != nil {
		return err
	}
	opt, err := redis.ParseURL(os.Getenv("STATE"))
	if err != nil {
		return err
	}
	state, ctx := redis.NewClient(opt), context.Background()
	for range rounds {
		unlock, err := lock(ctx)
		if err != nil {
			return err
		}
		if state.Incr(ctx, "inside").Val() != 1 {
			state.Incr(ctx, "overlaps")
		}
		time.Sleep(2 * time.Millisecond)
		state.Decr(ctx, "inside")
		state.Incr(ctx, "rounds:"+library)
		if err := unlock(); err != nil {
			return err
		}
	}
	return nil
}

func TestOtherLibrariesExcludeThisOneAndAreExcluded(t *testing.T) {
	redistest.Tool(t, "node")
	if _, err := os.Stat("node/node_modules"); err != nil {
		redistest.Missing(t, "node-redlock (npm ci --prefix integration/interop/node)")
	}
	servers := redistest.Start(t, 3)
	state := redistest.Start(t, 1)[0]
	env := append(os.Environ(), "NODES="+strings.Join(redistest.URLs(servers), ","), "NAME=lock:interop", "ROUNDS="+strconv.Itoa(rounds),
		"STATE="+redistest.URLs([]*redistest.Server{state})[0])
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	var g errgroup.Group
	start := func(library string, argv ...string) {
		cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
		cmd.Env = append(slices.Clip(env), "WORKER="+library)
		g.Go(func() error {
			if out, err := cmd.CombinedOutput(); err != nil {
				return fmt.Errorf("%s: %w\n%s", library, err, out)
			}
			return nil
		})
	}
	start("redlock", self)
	start("redsync", self)
	start("node-redlock", "node", "node/worker.mjs")
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
	for _, library := range []string{"redlock", "redsync", "node-redlock"} {
		if n, err := state.DB.Get(t.Context(), "rounds:"+library).Int(); n != rounds {
			t.Errorf("%s did %d rounds of %d: %v", library, n, rounds, err)
		}
	}
	if n := state.DB.Get(t.Context(), "overlaps").Val(); n != "" {
		t.Errorf("%s times two were inside", n)
	}
}
