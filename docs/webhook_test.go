package docs_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

// remoteJobs stands for the database.
type remoteJobs struct {
	handles map[int]string
	saveErr error
}

func (j *remoteJobs) SaveHandle(_ context.Context, id int, handle string) error {
	j.handles[id] = handle
	return j.saveErr
}

// takePermit and returnPermit are the recipe for a remote job.
func takePermit(ctx context.Context, client *redlock.Client, jobs *remoteJobs, id int) error {
	label := redlock.WithLockLabel(fmt.Sprint("job ", id))
	lease, err := client.Semaphore("encoders", 3, redlock.WithTTL(time.Hour), label).Acquire(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = lease.Release(ctx) }() // does nothing once the lease is detached
	handle, err := lease.Detach(ctx)
	if err != nil {
		return err
	}
	if err := jobs.SaveHandle(ctx, id, handle); err != nil {
		return errors.Join(err, returnPermit(ctx, client, handle))
	}
	return nil
}

func returnPermit(ctx context.Context, client *redlock.Client, handle string) error {
	encoders := client.Semaphore("encoders", 3, redlock.WithTTL(10*time.Second)) // short, in case this process crashes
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
		locktest.WantErr(t, takePermit(t.Context(), fake.Client(), jobs, 1), nil)
		locktest.WantTry(t, encoders, redlock.ErrHeld)
		results := make(chan error)
		for range 3 {
			go func() { results <- returnPermit(t.Context(), fake.Client(), jobs.handles[1]) }()
		}
		locktest.WantErr(t, errors.Join(<-results, <-results, <-results), nil)
		synctest.Wait()
		locktest.WantTry(t, encoders, nil)

		locktest.WantErr(t, takePermit(t.Context(), fake.Client(), jobs, 2), nil)
		locktest.WantErr(t, returnPermit(t.Context(), fake.Client(), jobs.handles[1]), nil)
		locktest.WantTry(t, encoders, redlock.ErrHeld)
		stopMasters(fake)
		locktest.WantErr(t, returnPermit(t.Context(), fake.Client(), jobs.handles[2]), redlock.ErrNoQuorum)
	})
}

func TestRecipe_MissingWebhookCostsOneTTL(t *testing.T) {
	eachJobService(t, func(t *testing.T, fake *fakelock.Fake, encoders *redlock.Semaphore, jobs *remoteJobs) {
		locktest.WantErr(t, takePermit(t.Context(), fake.Client(), jobs, 1), nil)
		time.Sleep(time.Hour - time.Second)
		locktest.WantTry(t, encoders, redlock.ErrHeld)
		time.Sleep(2 * time.Second)
		locktest.WantTry(t, encoders, nil)
		locktest.WantErr(t, returnPermit(t.Context(), fake.Client(), jobs.handles[1]), nil)
	})
}

func TestRecipe_RetriesTakeOneLabeledPermit(t *testing.T) {
	eachJobService(t, func(t *testing.T, fake *fakelock.Fake, encoders *redlock.Semaphore, jobs *remoteJobs) {
		for _, jobs.saveErr = range []error{errOverloaded, errOverloaded, errOverloaded, nil} {
			locktest.WantErr(t, takePermit(t.Context(), fake.Client(), jobs, 5), jobs.saveErr)
		}
		synctest.Wait()
		if s, err := encoders.Inspect(t.Context()); err != nil || len(s.Holders) != 1 || s.Holders[0].Label != "job 5" {
			t.Errorf("Inspect = %+v, %v", s, err)
		}
		locktest.WantErr(t, returnPermit(t.Context(), fake.Client(), jobs.handles[5][:20]), redlock.ErrInvalid)
		locktest.WantErr(t, returnPermit(t.Context(), fake.Client(), jobs.handles[5]), nil)
		locktest.WantTry(t, encoders, nil)
	})
}
