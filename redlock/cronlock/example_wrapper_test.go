package cronlock_test

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/redlock/cronlock"
)

// Job stands in for cron.Job from github.com/robfig/cron/v3.
type Job interface{ Run() }

type ReportJob struct{}

func (ReportJob) Run() { fmt.Println("writing the report") }

// The job runs on one host, even if the hosts' clocks differ by up to 30 seconds. Each job needs a lock name of its own.
func ExampleSkipIfHeld() {
	client, err := redlock.OpenEnv()
	if err != nil {
		panic(err)
	}
	defer client.Close()

	mutex := client.Mutex("report", redlock.WithMinHold(30*time.Second))
	once := cronlock.SkipIfHeld[Job](mutex, func(err error) { slog.Warn("report", "error", err) })
	once(ReportJob{}).Run() // with cron, schedule cron.NewChain(once).Then(ReportJob{})
}
