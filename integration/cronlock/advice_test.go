package cronlock_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/redlock/cronlock"
)

var (
	atOnce      = gocron.OneTimeJob(gocron.OneTimeJobStartImmediately())
	withMinHold = redlock.WithMinHold(30 * time.Second)
)

// startJob starts a scheduler with one job named "report".
func startJob(t *testing.T, opts []gocron.SchedulerOption, when gocron.JobDefinition, job func(), jobOpts ...gocron.JobOption) gocron.Scheduler {
	t.Helper()
	s, err := gocron.NewScheduler(opts...)
	locktest.WantErr(t, err, nil)
	t.Cleanup(func() { _ = s.Shutdown() })
	_, err = s.NewJob(when, gocron.NewTask(job), append(jobOpts, gocron.WithName("report"))...)
	locktest.WantErr(t, err, nil)
	s.Start()
	return s
}

func withLocker(client *redlock.Client) []gocron.SchedulerOption {
	return []gocron.SchedulerOption{gocron.WithDistributedLocker(cronlock.NewLocker[gocron.Lock](client, withMinHold))}
}

// Two hosts schedule a job that calls TryDo. The second is a moment late each time.
func TestGocron_TryDoReplacesLocker(t *testing.T) {
	const ticks = 12
	for name, tt := range map[string]struct {
		disablesLocker bool
		hold           redlock.Option
		want           int32
	}{
		"as advised":             {true, withMinHold, ticks},
		"beside the locker":      {false, withMinHold, 0},
		"without a minimum hold": {true, nil, 2 * ticks},
	} {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			var runs atomic.Int32
			for _, schedule := range []string{"1 * * * * *", "2 * * * * *"} {
				client := cl.Client().Client
				startJob(t, withLocker(client), gocron.CronJob(schedule, true), func() {
					_, err := redlock.TryDo(t.Context(), client.Mutex("report", tt.hold), func(context.Context) error {
						runs.Add(1)
						return nil
					})
					if err != nil {
						t.Error(err)
					}
				}, gocron.WithDisabledDistributedJobLocker(tt.disablesLocker))
			}
			time.Sleep(ticks * time.Minute)
			if got := runs.Load(); got != tt.want {
				t.Errorf("%s: %d runs, want %d", name, got, tt.want)
			}
		})
	}
}

// The steps of a graceful shutdown, with a job that holds another lock for a minute.
func TestGocron_StopTimeoutLetsJobFinish(t *testing.T) {
	for stopTimeout, want := range map[time.Duration]error{10 * time.Second: redlock.ErrClosed, 2 * time.Minute: nil} {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			client, result := cl.Client().Client, make(chan error, 1)
			s := startJob(t, append(withLocker(client), gocron.WithStopTimeout(stopTimeout)), atOnce, func() {
				result <- redlock.Do(t.Context(), client.Mutex("stock"), func(ctx context.Context) error {
					locktest.Sleep(ctx, time.Minute)
					return context.Cause(ctx)
				})
			})
			time.Sleep(time.Second)
			_ = s.Shutdown()
			locktest.WantErr(t, client.Shutdown(t.Context()), nil)
			locktest.WantErr(t, <-result, want)
		})
	}
}

func TestGocron_ListenerThatClosesClientTimesOut(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		client, closed := cl.Client().Client, make(chan error, 1)
		listener := gocron.AfterJobRuns(func(uuid.UUID, string) { closed <- client.Close() })
		startJob(t, withLocker(client), atOnce, func() {}, gocron.WithEventListeners(listener))
		if err := <-closed; !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}
	})
}
