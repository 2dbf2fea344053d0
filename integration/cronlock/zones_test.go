package cronlock_test

import (
	"os"
	"regexp"
	"sync/atomic"
	"testing"
	"time"
	_ "time/tzdata" // for machines without a time zone database

	"github.com/go-co-op/gocron/v2"
	"github.com/robfig/cron/v3"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/redlock/cronlock"
)

// documentedSchedule returns the schedule that the package comment of cronlock passes to the named function.
func documentedSchedule(t *testing.T, function string) string {
	t.Helper()
	source, err := os.ReadFile("../../redlock/cronlock/cronlock.go")
	locktest.WantErr(t, err, nil)
	match := regexp.MustCompile(`(?m)^//\t.*\.` + function + `\("([^"]+)"`).FindSubmatch(source)
	if match == nil {
		t.Fatalf("the package comment does not call %s", function)
	}
	return string(match[1])
}

// A startFunc runs job on a schedule until the test ends, as a host in the given zone does.
type startFunc func(t *testing.T, client *redlock.Client, zone *time.Location, schedule string, job func())

func startGocron(t *testing.T, client *redlock.Client, zone *time.Location, schedule string, job func()) {
	startJob(t, append(withLocker(client), gocron.WithLocation(zone)), gocron.CronJob(schedule, false), job)
}

func startCron(t *testing.T, client *redlock.Client, zone *time.Location, schedule string, job func()) {
	c := cron.New(cron.WithLocation(zone))
	once := cronlock.SkipIfHeld[cron.Job](client.Mutex("report", withMinHold), func(err error) { t.Error(err) })
	_, err := c.AddJob(schedule, cron.NewChain(once).Then(cron.FuncJob(job)))
	locktest.WantErr(t, err, nil)
	c.Start()
	t.Cleanup(func() { <-c.Stop().Done() })
}

func TestDailyJob_RunsOnceAcrossTimeZones(t *testing.T) {
	const days = 3
	zonePrefix := regexp.MustCompile(`^CRON_TZ=\S+ `)
	forGocron, forCron := documentedSchedule(t, "CronJob"), documentedSchedule(t, "AddJob")
	for name, tt := range map[string]struct {
		start    startFunc
		schedule string
		want     int32
	}{
		"gocron":                     {startGocron, forGocron, days},
		"gocron without a zone":      {startGocron, zonePrefix.ReplaceAllString(forGocron, ""), 2 * days},
		"robfig cron":                {startCron, forCron, days},
		"robfig cron without a zone": {startCron, zonePrefix.ReplaceAllString(forCron, ""), 2 * days},
	} {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				var runs atomic.Int32
				for _, zoneName := range []string{"Europe/Berlin", "America/New_York"} {
					zone, err := time.LoadLocation(zoneName)
					locktest.WantErr(t, err, nil)
					tt.start(t, cl.Client().Client, zone, tt.schedule, func() { runs.Add(1) })
				}
				time.Sleep(days * 24 * time.Hour)
				if got := runs.Load(); got != tt.want {
					t.Errorf("%q ran %d times in %d days, want %d", tt.schedule, got, days, tt.want)
				}
			})
		})
	}
}
