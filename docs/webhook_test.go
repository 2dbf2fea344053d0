package docs_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

// remoteJobs stands for the database and the remote service.
type remoteJobs struct {
	handles           map[int]string
	saveErr, startErr error
}

func (j *remoteJobs) SaveHandle(_ context.Context, id int, handle string) error {
	j.handles[id] = handle
	return j.saveErr
}

func (j *remoteJobs) Start(context.Context, int) error { return j.startErr }

// startJob and returnPermit are the recipe for a remote job.
func startJob(ctx context.Context, client *redlock.Client, jobs *remoteJobs, id int) error {
	lease, err := client.Semaphore("encoders", 3, redlock.WithTTL(time.Hour)).Acquire(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = lease.Release(ctx) }() // does nothing once the lease is detached
	handle, err := lease.Detach(ctx)
	if err != nil {
		return err
	}
	if err := jobs.SaveHandle(ctx, id, handle); err != nil { // first, as the webhook may arrive at once
		return errors.Join(err, returnPermit(ctx, client, handle))
	}
	return jobs.Start(ctx, id) // after an error the job may still run, so it keeps its permit
}

func returnPermit(ctx context.Context, client *redlock.Client, handle string) error {
	encoders := client.Semaphore("encoders", 3) // with the short default TTL, in case this process crashes
	lease, err := encoders.Resume(context.WithoutCancel(ctx), handle)
	if err == nil {
		err = lease.Release(ctx)
	}
	if errors.Is(err, redlock.ErrLeaseLost) { // already returned, or expired
		return nil
	}
	return err
}

// eachJobService calls f with a view of the semaphore that is full as soon as one job has a permit.
func eachJobService(t *testing.T, f func(t *testing.T, fake *fakelock.Fake, encoders *redlock.Semaphore, jobs *remoteJobs)) {
	t.Helper()
	eachClient(t, func(t *testing.T, fake *fakelock.Fake) {
		f(t, fake, fake.Client().Semaphore("encoders", 1), &remoteJobs{handles: map[int]string{}})
	})
}

func TestRecipe_RepeatedWebhookReturnsOnePermit(t *testing.T) {
	eachJobService(t, func(t *testing.T, fake *fakelock.Fake, encoders *redlock.Semaphore, jobs *remoteJobs) {
		locktest.WantErr(t, startJob(t.Context(), fake.Client(), jobs, 1), nil)
		locktest.WantTry(t, encoders, redlock.ErrHeld)
		results := make(chan error)
		for range 3 {
			go func() { results <- returnPermit(t.Context(), fake.Client(), jobs.handles[1]) }()
		}
		locktest.WantErr(t, errors.Join(<-results, <-results, <-results), nil)
		synctest.Wait()
		locktest.WantTry(t, encoders, nil)

		locktest.WantErr(t, startJob(t.Context(), fake.Client(), jobs, 2), nil)
		locktest.WantErr(t, returnPermit(t.Context(), fake.Client(), jobs.handles[1]), nil)
		locktest.WantTry(t, encoders, redlock.ErrHeld)
		stopMasters(fake)
		locktest.WantErr(t, returnPermit(t.Context(), fake.Client(), jobs.handles[2]), redlock.ErrNoQuorum)
	})
}

func TestRecipe_MissingWebhookCostsOneTTL(t *testing.T) {
	eachJobService(t, func(t *testing.T, fake *fakelock.Fake, encoders *redlock.Semaphore, jobs *remoteJobs) {
		locktest.WantErr(t, startJob(t.Context(), fake.Client(), jobs, 1), nil)
		time.Sleep(time.Hour - time.Second)
		locktest.WantTry(t, encoders, redlock.ErrHeld)
		time.Sleep(2 * time.Second)
		locktest.WantTry(t, encoders, nil)
		locktest.WantErr(t, returnPermit(t.Context(), fake.Client(), jobs.handles[1]), nil)
	})
}

func TestRecipe_FailedJobKeepsPermitOnlyIfItMayRun(t *testing.T) {
	eachJobService(t, func(t *testing.T, fake *fakelock.Fake, encoders *redlock.Semaphore, jobs *remoteJobs) {
		jobs.saveErr = errOverloaded
		locktest.WantErr(t, startJob(t.Context(), fake.Client(), jobs, 1), errOverloaded)
		locktest.WantTry(t, encoders, nil)
		jobs.saveErr, jobs.startErr = nil, errOverloaded
		locktest.WantErr(t, startJob(t.Context(), fake.Client(), jobs, 2), errOverloaded)
		locktest.WantTry(t, encoders, redlock.ErrHeld)
	})
}
