package docs_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// A task is a recipe, or a task of the README.
type task struct {
	limit int           // of concurrent calls of work
	ttl   time.Duration // if it exceeds the default WithMaxTTL
	run   func(ctx context.Context, client *redlock.Client, work workFunc) error
}

const (
	webhookRecipe = "Return a permit from a webhook"
	jobTime       = 47 * time.Second // so that restarts hit jobs at different stages
	stepTTL       = 5 * time.Minute
)

// tasks has the tasks by title.
var tasks = map[string]task{
	"Run a cron job on one host": {1, 0, runNightly},
	"Elect a leader": {1, 0, func(ctx context.Context, client *redlock.Client, work workFunc) error {
		return redlock.Lead(ctx, client.Mutex("planner"), work)
	}},
	"Limit concurrency": {3, 0, func(ctx context.Context, client *redlock.Client, work workFunc) error {
		return redlock.Do(ctx, client.Semaphore("render-farm", 3), work)
	}},
	"Fence a write": {1, 0, func(ctx context.Context, client *redlock.Client, work workFunc) error {
		return redlock.Do(ctx, client.Mutex("report"), work) // startHosts checks the tokens
	}},
	"Compute once, and share the result": {1, 0, func(ctx context.Context, client *redlock.Client, work workFunc) error {
		_, err := computeOnce(ctx, client, new(singleflight.Group), emptyCache(work), "page")
		return err
	}},
	"Claim one of N shards or worker IDs": {2, 0, func(ctx context.Context, client *redlock.Client, work workFunc) error {
		return claimShard(ctx, client, 2, func(ctx context.Context, _ int) error { return work(ctx) })
	}},
	"Leave a request time to finish": {3, 0, func(ctx context.Context, client *redlock.Client, work workFunc) error {
		ctx, cancel := context.WithTimeout(ctx, 3*jobTime)
		defer cancel()
		return beforeDeadline(ctx, client, work)
	}},
	"Take several permits": {2, 0, func(ctx context.Context, client *redlock.Client, work workFunc) error {
		return withPermits(ctx, client, 2, work)
	}},
	webhookRecipe: {3, time.Hour, func(ctx context.Context, client *redlock.Client, work workFunc) error {
		jobs := &remoteJobs{handles: map[int]string{}}
		if err := takePermit(ctx, client, jobs, 1); err != nil {
			return err
		}
		return errors.Join(work(ctx), returnPermit(ctx, client, jobs.handles[1]))
	}},
	"Replace a leader that hangs": {1, stepTTL, func(ctx context.Context, client *redlock.Client, work workFunc) error {
		return leadWhileWorking(ctx, client, stepTTL, work)
	}},
}

// emptyCache is a store that calls its function for every value.
type emptyCache workFunc

func (emptyCache) Get(string) (any, bool) { return nil, false }

func (fill emptyCache) Fill(ctx context.Context, _ string) (any, error) { return "text", fill(ctx) }

// taskTexts returns the text of each task that uses real masters, by title.
func taskTexts(t *testing.T) map[string]string {
	t.Helper()
	texts := map[string]string{}
	for _, recipe := range strings.Split(readAll(t, "docs/recipes.md"), "\n## ")[1:] {
		title, text, _ := strings.Cut(recipe, "\n")
		texts[title] = collapse(text)
	}
	_, readme, _ := strings.Cut(readAll(t, "README.md"), "\n## Tasks\n")
	readme, _, _ = strings.Cut(readme, "\n## ")
	for _, paragraph := range strings.Split(readme, "\n**")[1:] {
		title, text, _ := strings.Cut(paragraph, "**")
		texts[strings.TrimSuffix(title, ".")] = collapse(text)
	}
	delete(texts, "Test without Redis")
	return texts
}

func TestRollout_DisturbsNoTask(t *testing.T) {
	texts := taskTexts(t)
	if len(texts) != len(tasks) {
		t.Errorf("the manual has %d tasks, and this test %d", len(texts), len(tasks))
	}
	for title, text := range texts {
		task, ok := tasks[title]
		if !ok {
			t.Fatalf("add %q to the tasks", title)
		}
		maxTTL := task.ttl
		if strings.Contains(text, "With three or more masters, keep the default `WithMaxTTL`") {
			maxTTL = 0
		}
		for _, keepsData := range locktest.Cases(true, false) {
			t.Run(fmt.Sprint(title, ", volumes ", keepsData), func(t *testing.T) {
				t.Parallel()
				locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
					cl.Options = []redlock.ClientOption{redlock.WithMaxTTL(maxTTL)}
					running, stop := startHosts(t, cl, task)
					defer stop()
					locktest.WantErr(t, rollOut(t, cl, keepsData), nil)
					for end := time.Now().Add(jobTime); int(running.Load()) < task.limit; time.Sleep(time.Second) {
						if time.Now().After(end) {
							t.Fatalf("only %d of %d jobs run after the rollout", running.Load(), task.limit)
						}
					}
				})
			})
		}
	}
}

// The steps are those of "Lowering WithMaxTTL" in upgrading.md.
func TestRollout_NeedsLoweredMaxTTL(t *testing.T) {
	for steps, want := range []error{redlock.ErrNoQuorum, redlock.ErrNoQuorum, nil} {
		t.Run(fmt.Sprint("after ", steps, " steps"), func(t *testing.T) {
			t.Parallel()
			locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				cl.Options = []redlock.ClientOption{redlock.WithMaxTTL(time.Hour)}
				client, jobs := cl.Client(), &remoteJobs{handles: map[int]string{}}
				locktest.WantErr(t, takePermit(t.Context(), client.Client, jobs, 1), nil)
				if steps >= 1 {
					locktest.WantErr(t, client.Close(), nil)
					cl.Options = nil
					client = cl.Client()
				}
				locktest.WantErr(t, returnPermit(t.Context(), client.Client, jobs.handles[1]), nil)
				for end := time.Now().Add(time.Hour); steps >= 2 && time.Now().Before(end); time.Sleep(10 * time.Second) {
					locktest.WantErr(t, locktest.TryUnrelated(t, client), nil)
				}
				locktest.WantErr(t, takePermit(t.Context(), client.Client, jobs, 2), nil)
				locktest.WantErr(t, rollOut(t, cl, false), want)
				locktest.WantTry(t, client.Semaphore("encoders", 1), cmp.Or(want, redlock.ErrHeld))
			})
		})
	}
}

// startHosts repeats a task on one host more than its limit allows, until stop is called. It returns the number of
// running jobs.
func startHosts(t *testing.T, cl *locktest.Cluster, task task) (running *atomic.Int32, stop func()) {
	t.Helper()
	running = new(atomic.Int32)
	guard := fencing.NewMemoryGuard()
	var started atomic.Int32
	work := func(ctx context.Context) error {
		defer running.Add(-1)
		if n := int(running.Add(1)); n > task.limit {
			t.Errorf("%d jobs run, and the limit is %d", n, task.limit)
		}
		if started.Add(1) == 1 && task.limit > 1 { // one permit is held for as long as possible
			<-ctx.Done()
		}
		locktest.Sleep(ctx, jobTime)
		if cause := context.Cause(ctx); errors.Is(cause, redlock.ErrLeaseLost) {
			t.Error(cause)
		}
		if lease, _ := redlock.FromContext(ctx); task.limit == 1 {
			return cmp.Or(ctx.Err(), guard.Check(ctx, lease.Name(), lease.Token()))
		}
		return ctx.Err()
	}
	ctx, cancel := context.WithCancel(t.Context())
	var hosts sync.WaitGroup
	for i := range task.limit + 1 {
		client := cl.Client(locktest.Seeded(i))
		hosts.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(time.Second) {
				err := task.run(ctx, client.Client, work)
				if err != nil && ctx.Err() == nil && !errors.Is(err, context.DeadlineExceeded) { // of a recipe's own timeout
					t.Error(err)
				}
			}
		})
		time.Sleep(1100 * time.Millisecond)
	}
	return running, func() { cancel(); hosts.Wait() }
}

// rollOut restarts the masters at the pace of the manifest. It ends early with the first error of an unrelated mutex.
func rollOut(t *testing.T, cl *locktest.Cluster, keepsData bool) error {
	t.Helper()
	const downtime = 30 * time.Second
	seconds := regexp.MustCompile(`initialDelaySeconds: (\d+)`).FindStringSubmatch(readAll(t, "deploy/kubernetes.yaml"))[1]
	pace, err := time.ParseDuration(seconds + "s")
	bystander := cl.Client()
	lockFor := func(d time.Duration) {
		for end := time.Now().Add(d); err == nil && time.Now().Before(end); time.Sleep(time.Second) {
			err = locktest.TryUnrelated(t, bystander)
		}
	}
	for i := 0; i < len(cl.Nodes) && err == nil; i++ {
		cl.Nodes[i].Stop()
		if !keepsData {
			cl.Nodes[i].Wipe()
		}
		lockFor(downtime)
		cl.Nodes[i].Start()
		lockFor(pace - downtime)
	}
	return err
}
