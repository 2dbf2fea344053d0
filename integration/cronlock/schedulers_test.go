// Package cronlock_test tries package cronlock with the schedulers that it is made for.
package cronlock_test

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"
	"github.com/robfig/cron/v3"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/redlock/cronlock"
	"github.com/redquorum/locks/testing/fakelock"
)

// Three hosts have the same job at the same time, and one runs it.
func TestGocronRunsAJobOnOneHost(t *testing.T) {
	client := fakelock.New(t).Client()
	var runs, skipped atomic.Int32
	for range 3 {
		s, err := gocron.NewScheduler(gocron.WithDistributedLocker(cronlock.NewLocker[gocron.Lock](client, redlock.WithMinHold(time.Minute))))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = s.Shutdown() })
		_, err = s.NewJob(gocron.OneTimeJob(gocron.OneTimeJobStartImmediately()), gocron.NewTask(func() { runs.Add(1) }), gocron.WithName("report"),
			gocron.WithEventListeners(gocron.AfterLockError(func(_ uuid.UUID, _ string, _ error) { skipped.Add(1) })))
		if err != nil {
			t.Fatal(err)
		}
		s.Start()
	}
	redistest.Eventually(t, "every host has run the job or skipped it", func() bool { return runs.Load()+skipped.Load() == 3 })
	if runs.Load() != 1 {
		t.Errorf("%d runs", runs.Load())
	}
}

func TestGocron_JobKeepsLockDuringShutdown(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		const duration = time.Minute // longer than the TTL, and than gocron waits
		client := cl.Client().Client
		s, err := gocron.NewScheduler(gocron.WithDistributedLocker(cronlock.NewLocker[gocron.Lock](client)))
		locktest.WantErr(t, err, nil)
		_, err = s.NewJob(gocron.OneTimeJob(gocron.OneTimeJobStartImmediately()), gocron.NewTask(time.Sleep, duration), gocron.WithName("report"))
		locktest.WantErr(t, err, nil)
		began := time.Now()
		s.Start()
		time.Sleep(time.Second)
		locktest.WantErr(t, s.Shutdown(), gocron.ErrStopJobsTimedOut)
		shutdown := make(chan error, 1)
		go func() { shutdown <- client.Shutdown(t.Context()) }()
		locktest.WantErr(t, redlock.Do(t.Context(), cl.Client().Mutex("report"), locktest.Noop), nil)
		if took := time.Since(began); took < duration {
			t.Errorf("another host had the lock after %v", took)
		}
		locktest.WantErr(t, <-shutdown, nil)
	})
}

// Jobs that are made in a loop have the same name: that of their function.
func TestGocronJobsOfOneFunction(t *testing.T) {
	s, err := gocron.NewScheduler(gocron.WithDistributedLocker(cronlock.NewLocker[gocron.Lock](fakelock.New(t).Client(), redlock.WithMinHold(time.Minute))))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Shutdown() })
	var log locktest.Log
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	for range 3 {
		_, err = s.NewJob(gocron.DurationJob(time.Hour), gocron.NewTask(func() {}), gocron.WithStartAt(gocron.WithStartImmediately()))
		if err != nil {
			t.Fatal(err)
		}
	}
	s.Start()
	redistest.Eventually(t, "the log says what to do", func() bool { return strings.Contains(log.String(), "gocron.WithName") })
}

func TestCronRunsAJobOnOneHost(t *testing.T) {
	client := fakelock.New(t).Client()
	var runs atomic.Int32
	once := cronlock.SkipIfHeld[cron.Job](client.Mutex("report", redlock.WithMinHold(time.Minute)), func(err error) { t.Error(err) })
	job := cron.NewChain(once).Then(cron.FuncJob(func() { runs.Add(1) }))
	for range 3 {
		job.Run()
	}
	if runs.Load() != 1 {
		t.Errorf("%d runs", runs.Load())
	}
}
