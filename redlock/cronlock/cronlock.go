// Package cronlock runs a scheduled job on one host only, although every host of a fleet has it in its schedule.
//
// With github.com/go-co-op/gocron/v2:
//
//	locker := cronlock.NewLocker[gocron.Lock](client, redlock.WithMinHold(time.Minute))
//	scheduler, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker))
//
// The lock has the name of the job. By default gocron names a job after its function. If you make several jobs from one
// function, for example in a loop, they share one lock and skip each other. So give each its own name with
// gocron.WithName, the same on every host.
//
// With github.com/robfig/cron/v3:
//
//	once := cronlock.SkipIfHeld[cron.Job](client.Mutex("report", redlock.WithMinHold(time.Minute)), report)
//	c.AddJob("0 3 * * *", cron.NewChain(once).Then(job))
//
// Short jobs need redlock.WithMinHold. Otherwise a host whose clock is a little behind runs the job again. The minimum
// should be longer than the difference between the clocks, and shorter than the time between two runs.
//
// Interval jobs (gocron.DurationJob, "@every" in cron) count from the start of each process. The hosts fire at
// different times, so each finds the lock free and runs the job. Use a cron expression, which fires everywhere at once,
// or set redlock.WithMinHold to just under the interval; runs are then at least that far apart across all hosts.
//
// Neither library tells a job that its lock was lost. If a job must know, let it call redlock.TryDo itself, and watch
// the context.
package cronlock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"

	"github.com/redquorum/locks/redlock"
)

// unlocker is gocron.Lock.
type unlocker interface {
	Unlock(ctx context.Context) error
}

// Locker is a gocron.Locker if L is gocron.Lock. While a job runs, it holds a lock with the job's name.
type Locker[L unlocker] struct {
	// Wait makes a job wait while it runs on another host, and then run here too. Default: it is skipped here. Do not
	// change this when the scheduler runs.
	Wait bool

	client *redlock.Client
	opts   []redlock.Option

	mu       sync.Mutex
	lastJob  map[string]context.Context // for each function, the job that asked last
	warnOnce sync.Once
}

// NewLocker returns a Locker that uses locks of the client with these options. Their leases extend themselves.
func NewLocker[L unlocker](client *redlock.Client, opts ...redlock.Option) *Locker[L] {
	return &Locker[L]{
		client:  client,
		opts:    append([]redlock.Option{redlock.WithAutoExtend(true)}, opts...),
		lastJob: make(map[string]context.Context),
	}
}

// Lock is called by gocron before a job runs. If it returns an error, gocron skips the run. The error is that of
// redlock.Mutex.TryAcquire, or of Acquire if Wait is set.
//
// If several jobs share the lock because they have the same function, the error says so. gocron shows errors only to a
// listener, so the first such error is also logged by slog.Default.
func (l *Locker[L]) Lock(ctx context.Context, key string) (lock L, err error) {
	if _, ok := any(leaseUnlocker{}).(L); !ok {
		return lock, fmt.Errorf("cronlock: a Locker of %T does not work: write NewLocker[gocron.Lock]", lock)
	}
	m := l.client.Mutex(key, l.opts...)
	acquire := m.TryAcquire
	if l.Wait {
		acquire = m.Acquire
	}
	collides := l.detectNameCollision(ctx, key)
	lease, err := acquire(ctx)
	if collides && errors.Is(err, redlock.ErrNotAcquired) && !errors.Is(err, redlock.ErrUndecided) {
		err = fmt.Errorf("cronlock: several jobs are named after the same function, %q, so they share one lock and skip each other; "+
			"give each its own name with gocron.WithName: %w", key, err)
		l.warnOnce.Do(func() { slog.Warn(err.Error()) })
	}
	if err != nil {
		return lock, err
	}
	lock, _ = any(leaseUnlocker{lease}).(L) // as above
	return lock, nil
}

// detectNameCollision reports whether another job of the scheduler is named after the same function. Jobs with any other common name
// may share a lock on purpose. gocron gives each job its own context, which ends when the job is removed.
func (l *Locker[L]) detectNameCollision(job context.Context, name string) bool {
	if !strings.Contains(name, ".") { // between package and function
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.lastJob, func(_ string, other context.Context) bool { return other.Err() != nil })
	last, ok := l.lastJob[name]
	l.lastJob[name] = job //nolint:fatcontext // none is nested in another
	return ok && last.Done() != job.Done()
}

// leaseUnlocker is a lease as gocron wants it.
type leaseUnlocker struct{ lease *redlock.Lease }

// Unlock releases the lock, even if ctx has ended.
func (h leaseUnlocker) Unlock(ctx context.Context) error { return h.lease.Release(ctx) }

// SkipIfHeld returns a cron.JobWrapper for robfig/cron if J is cron.Job. The job runs under the lock. If somebody else
// holds the lock, the run is skipped. report gets all other errors: the job could not run, or its lock was lost. It may
// be nil.
func SkipIfHeld[J interface{ Run() }](l redlock.Locker, report func(err error)) func(J) J {
	return newWrapper[J](report, func(fn func(ctx context.Context) error) error {
		_, err := redlock.TryDo(context.Background(), l, fn)
		return err
	})
}

// DelayIfHeld is SkipIfHeld, but it waits while somebody else holds the lock, up to the lock's redlock.WithWait. So the
// job runs on every host, one after the other.
func DelayIfHeld[J interface{ Run() }](l redlock.Locker, report func(err error)) func(J) J {
	return newWrapper[J](report, func(fn func(ctx context.Context) error) error { return redlock.Do(context.Background(), l, fn) })
}

// newWrapper returns a wrapper that runs jobs with do.
func newWrapper[J interface{ Run() }](report func(err error), do func(fn func(ctx context.Context) error) error) func(J) J {
	return func(j J) J {
		locked := any(funcJob(func() {
			err := do(func(context.Context) error {
				j.Run()
				return nil
			})
			if err != nil && report != nil {
				report(err)
			}
		}))
		return locked.(J) //nolint:errcheck // it is cron.Job; anything else must fail here, and not run without a lock
	}
}

type funcJob func()

// Run runs the job.
func (j funcJob) Run() { j() }
