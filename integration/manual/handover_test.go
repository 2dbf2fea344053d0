package manual_test

import (
	"testing"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// A step of a workflow loses its handle, and is retried. The last command of the pipeline recipe then frees what that
// run has left, and nothing of another run.
func TestHandover_LostHandleIsReleasedByLabel(t *testing.T) {
	t.Parallel()
	redistest.Tool(t, "jq")
	cleanUp := page(t, "docs/recipes.md").find(t, `(redlock status --json staging .*\n.*)`)[0]
	d := deployment{urls: redistest.URLs(startMasters(t, 3))}
	client := d.await(t, section(t, "Restarts"))
	loseHandle := func(lock redlock.Locker) {
		_, err := acquire(t, lock).Detach(t.Context())
		must(t, err)
	}

	mutex := client.Mutex("staging", redlock.WithLockLabel("run 17"))
	loseHandle(mutex)
	wantHeld(t, mutex)
	d.run(t, "BUILD='run 17'; "+cleanUp)
	must(t, acquire(t, mutex).Release(t.Context()))

	semaphore := func(label string) *redlock.Semaphore {
		return client.Semaphore("staging", 3, redlock.WithLockLabel(label))
	}
	other := acquire(t, semaphore("run 170"))
	loseHandle(semaphore("run 17"))
	loseHandle(semaphore("run 17"))
	wantRefused(t, semaphore("run 18"), redlock.ErrNotAcquired)
	d.run(t, "BUILD='run 17'; "+cleanUp)
	acquire(t, semaphore("run 18"))
	acquire(t, semaphore("run 18"))
	must(t, other.Verify(t.Context()))
}
