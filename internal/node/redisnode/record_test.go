package redisnode_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// After a plain restart, a master has forgotten only locks from before the start of its process. If anything else may
// have happened, the silence counts from now.
func TestTheSilenceAfterARestartCountsFromTheStartOfTheProcess(t *testing.T) {
	record := node.RecordKey("x")
	earlier := strings.Repeat("e", 40) // the process before
	for name, tt := range map[string]struct {
		happened func(db *redis.Client)
		restart  bool
	}{
		"it restarted empty":          {func(*redis.Client) {}, true},
		"it restarted with its data":  {func(db *redis.Client) { db.Set(t.Context(), record, earlier, 0) }, true},
		"it was silent, and restarts": {func(db *redis.Client) { db.Set(t.Context(), record, earlier+" old 5 60000", 0) }, true},
		"it was flushed": {func(db *redis.Client) {
			db.Set(t.Context(), record, earlier, 0)
			db.FlushAll(t.Context())
		}, false},
		"it was flushed, and its counters reset": {func(db *redis.Client) {
			db.Set(t.Context(), record, earlier, 0)
			db.FlushAll(t.Context())
			db.ConfigResetStat(t.Context())
		}, false},
		"it was flushed and saved": {func(db *redis.Client) {
			db.Set(t.Context(), record, earlier, 0)
			db.FlushAll(t.Context())
			db.Save(t.Context())
		}, false},
		"its record was evicted": {func(db *redis.Client) {
			db.Set(t.Context(), record, earlier, 0)
			db.Del(t.Context(), record)
		}, false},
		"it was a replica": {func(db *redis.Client) {
			db.ReplicaOf(t.Context(), "127.0.0.1", "1")
			db.ReplicaOf(t.Context(), "NO", "ONE")
			db.Set(t.Context(), record, earlier, 0)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// Redis counts full seconds. So here it thinks that it is almost a second older than it is.
			start := time.Now().Truncate(time.Second).Add(900 * time.Millisecond)
			s, clock := redistest.StartStill(t, start)
			now := start.Add(time.Hour + 200*time.Millisecond)
			clock.Set(now)
			redistest.Eventually(t, "the server knows its age", func() bool {
				return strings.Contains(s.DB.Info(t.Context(), "server").Val(), "uptime_in_seconds:3601")
			})
			tt.happened(s.DB)
			guard := node.NewRestartGuard("x", time.Minute)
			op := &node.Op{Kind: node.Check, Guard: guard, Floor: now.UnixMicro()}
			since, _ := nodetest.Ask(open(t, s), op).Restart.Record.Quarantine()
			if restart := since.Before(start.Add(2 * time.Second)); restart != tt.restart || since.Before(start) || since.After(now) {
				t.Errorf("the silence counts from %v after the start of the process", since.Sub(start))
			}
		})
	}
}
