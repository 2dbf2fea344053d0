package docs_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

// sharedCache stands for a store that all processes use.
type sharedCache struct {
	values sync.Map
	fills  atomic.Int32
}

func (c *sharedCache) Get(key string) (any, bool) { return c.values.Load(key) }

func (c *sharedCache) Fill(_ context.Context, key string) (any, error) {
	time.Sleep(time.Second)
	value := c.fills.Add(1)
	c.values.Store(key, value)
	return value, nil
}

func computeOnce(ctx context.Context, client *redlock.Client, flights *singleflight.Group, cache *sharedCache, key string) (any, error) {
	if value, ok := cache.Get(key); ok {
		return value, nil
	}
	flight := flights.DoChan(key, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		return redlock.DoValue(ctx, client.Mutex(key), func(ctx context.Context) (any, error) {
			if value, ok := cache.Get(key); ok {
				return value, nil
			}
			return cache.Fill(ctx, key)
		})
	})
	select {
	case r := <-flight:
		return r.Val, r.Err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestRecipe_ComputesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, cache, processes := fakelock.New(t), new(sharedCache), make([]singleflight.Group, 5)
		impatient, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := computeOnce(impatient, fake.Client(), &processes[0], cache, "page"); err == nil {
			t.Error("the first caller has not given up")
		}
		var callers sync.WaitGroup
		for i := range 1000 {
			callers.Go(func() {
				if value, err := computeOnce(t.Context(), fake.Client(), &processes[i%5], cache, "page"); value != int32(1) {
					t.Errorf("%v, %v", value, err)
				}
			})
		}
		callers.Wait()
		if calls := len(fake.Calls()); calls > 2*len(processes) {
			t.Errorf("%d acquires and releases", calls)
		}
	})
}

func claimShard(ctx context.Context, client *redlock.Client, n int, work func(ctx context.Context, shard int) error) error {
	return redlock.Lead(ctx, client.Semaphore("shards", n), func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		return work(ctx, lease.Permit())
	})
}

func TestRecipe_SpareTakesOverShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, guard, claimed := fakelock.New(t).Client(), fencing.NewMemoryGuard(), make(chan int, 4)
		var stops []context.CancelFunc
		var shards []int
		for range 4 {
			ctx, stop := context.WithCancel(t.Context())
			stops = append(stops, stop)
			go func() {
				_ = claimShard(ctx, client, 3, func(ctx context.Context, shard int) error {
					lease, _ := redlock.FromContext(ctx)
					if err := guard.Check(ctx, fmt.Sprint("shards:", shard), lease.Token()); err != nil {
						t.Error(err)
					}
					claimed <- shard
					<-ctx.Done()
					return nil
				})
			}()
			time.Sleep(time.Minute)
			if len(claimed) > 0 {
				shards = append(shards, <-claimed)
			}
		}
		stops[1]()
		if spare := <-claimed; !slices.Equal(slices.Sorted(slices.Values(shards)), []int{0, 1, 2}) || spare != shards[1] {
			t.Errorf("the hosts have the shards %v, and the spare %d", shards, spare)
		}
	})
}

func leadWhileWorking(ctx context.Context, client *redlock.Client, step workFunc) error {
	planner := client.Mutex("planner", redlock.WithTTL(time.Minute), redlock.WithAutoExtend(false))
	return redlock.Lead(ctx, planner, func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		for {
			if err := step(ctx); err != nil {
				return err
			}
			if err := lease.Extend(ctx, time.Minute); err != nil {
				return err
			}
		}
	})
}

func TestRecipe_HungLeaderIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, hangsAt := fakelock.New(t).Client(), time.Now().Add(3*time.Minute)
		go func() {
			_ = leadWhileWorking(t.Context(), client, func(context.Context) error {
				if !time.Now().Before(hangsAt) {
					<-t.Context().Done() // it ignores its own context
					return t.Context().Err()
				}
				time.Sleep(30 * time.Second)
				return nil
			})
		}()
		synctest.Wait()
		_ = leadWhileWorking(t.Context(), client, func(context.Context) error { return context.Canceled })
		if late := time.Since(hangsAt); late < 0 || late > 61*time.Second {
			t.Errorf("the successor began %v after the leader hung", late)
		}
	})
}
