package redisnode_test

import (
	"context"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"go.uber.org/goleak"

	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/node/redisnode"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
	"github.com/redquorum/locks/internal/testsupport/randtest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const timeout = 10 * time.Second

func open(t *testing.T, s *redistest.Server) *redisnode.Node {
	t.Helper()
	n := new(redisnode.ServerRegistry).Open(s.Addr, &redis.Options{Addr: s.Addr}, timeout)
	nodetest.Serve(t, n)
	return n
}

// Redis and memnode must reply identically to the same scripts. Their clocks agree, and only the suite advances them.
func TestConformance_RandomOperations(t *testing.T) {
	t.Parallel()
	operations := 3000
	if os.Getenv("REDLOCK_LONG") != "" {
		operations = 10_000
	}
	for i := range 2 {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			t.Parallel()
			mem := memnode.New("memnode", timeout)
			nodetest.Serve(t, mem)
			mem.ClockRate(0)
			s, clock := redistest.StartStill(t, mem.Now())
			nodetest.Run(t, nodetest.Pair{
				A:   open(t, s),
				B:   mem,
				Now: mem.Now,
				Advance: func(d time.Duration) {
					mem.ClockStep(d)
					clock.Set(mem.Now())
					time.Sleep(min(d, 2*time.Millisecond)) // for messages, which travel in real time
				},
				Wipe: func() {
					s.DB.Set(context.Background(), "any", "", 0) // flushing an empty server leaves no trace
					s.DB.FlushAll(context.Background())
					mem.Wipe()
				},
				Evict: func(key string) {
					s.DB.Del(context.Background(), key)
					mem.Evict(key)
				},
			}, randtest.Seed(t), operations)
		})
	}
}

func TestConformance_EdgeCases(t *testing.T) {
	t.Parallel()
	nodetest.EdgeCases(t, open(t, redistest.Start(t, 1)[0]))
}

func TestConformance_RestartRecord(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	nodetest.Quarantine(t, open(t, s), func(key string) { s.DB.Del(context.Background(), key) })
}
