package cronlock_test

import (
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/robfig/cron/v3"

	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/redlock/cronlock"
)

// The lines of docs/primitives.md. They are only compiled here; the other tests run these calls.
var _ = func(client *redlock.Client) (gocron.SchedulerOption, gocron.JobOption, cron.Chain) {
	hold := redlock.WithMinHold(30 * time.Second)
	locker := cronlock.NewLocker[gocron.Lock](client, hold)
	name := gocron.WithName("report")
	once := cronlock.SkipIfHeld[cron.Job](client.Mutex("report", hold), nil)
	return gocron.WithDistributedLocker(locker), name, cron.NewChain(once)
}
