package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/randtest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

func TestLease_SurvivesRandomCalls(t *testing.T) {
	seed, pairs := randtest.Seed(t), locktest.ConflictingPairs()
	for i, kind := range slices.Repeat(slices.Sorted(maps.Keys(pairs)), locktest.Size(40, 6)) {
		t.Run(fmt.Sprint(kind, i), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { playRandomCalls(t, pairs[kind][0], rand.New(rand.NewPCG(seed, uint64(i)))) })
		})
	}
}

type leaseCall func(r *rand.Rand) error

// leaseCalls returns the calls that keep l, and those that end it.
func leaseCalls(t *testing.T, c *redlock.Client, lock redlock.Locker, l *redlock.Lease) (keeping, ending []leaseCall) {
	ctx := t.Context()
	keeping = []leaseCall{
		func(*rand.Rand) error { return l.Verify(ctx) },
		func(r *rand.Rand) error { // Extend gets no timeout: a flood of calls that all time out starves the renewal
			ctx, cancel := context.WithTimeout(ctx, between(r, 50*ms, time.Second))
			defer cancel()
			return l.Verify(ctx)
		},
		func(r *rand.Rand) error { return l.Extend(ctx, between(r, ttl/4, 2*ttl)) },
		func(*rand.Rand) error { return c.RWMutex("a").Downgrade(ctx, l) },
	}
	ending = []leaseCall{
		func(*rand.Rand) error { return l.Release(ctx) },
		func(*rand.Rand) error { return handOver(t, lock, l) },
	}
	return keeping, ending
}

// handOver returns the error of Detach. After a success, it resumes and releases the lock.
func handOver(t *testing.T, lock redlock.Locker, l *redlock.Lease) error {
	handle, err := l.Detach(t.Context())
	resumer, isDetachable := lock.(locktest.Resumer)
	if errors.Is(err, redlock.ErrInvalid) == isDetachable {
		t.Errorf("Detach of a %T: %v", lock, err)
	} else if err == nil {
		next, err := resumer.Resume(t.Context(), handle)
		if err = errors.Join(err, next.Release(t.Context())); err != nil || next.Token() <= l.Token() {
			t.Errorf("token %d is resumed as %d: %v", l.Token(), next.Token(), err)
		}
	}
	return err
}

func playRandomCalls(t *testing.T, newLock locktest.Factory, r *rand.Rand) {
	var events locktest.Recorder
	masters := 1 + 2*r.IntN(3)
	fake := fakelock.New(t, fakelock.WithNodes(masters),
		fakelock.WithClientOptions(redlock.WithObserver(events.Observe), locktest.Seeded(r.Int())))
	for i := range masters {
		fake.Node(i).Delay(between(r, 100*ms, 300*ms))
	}
	lock := newLock(fake.Client(), redlock.WithAutoExtend(true))
	l := locktest.Acquire(t, lock)
	keeping, ending := leaseCalls(t, fake.Client(), lock, l)
	// Each run uses only some of the calls, as Extend would hide a starved renewal.
	r.Shuffle(len(keeping), func(i, j int) { keeping[i], keeping[j] = keeping[j], keeping[i] })
	keeping = keeping[:1+r.IntN(len(keeping))]

	var workers sync.WaitGroup
	var ends atomic.Int32
	began := time.Now()
	for range 2 + r.IntN(15) {
		r := rand.New(rand.NewPCG(r.Uint64(), 0))
		workers.Go(func() {
			for ; l.Validity() > 0; time.Sleep(between(r, ms, 100*ms)) {
				calls, isEnding := keeping, time.Since(began) > ttl*3/2 && r.IntN(2) == 0
				if isEnding {
					calls = ending
				}
				hang := time.AfterFunc(ttl, func() { panic(t.Name() + ": a call hangs") })
				err := calls[r.IntN(len(calls))](r)
				hang.Stop()
				if errors.Is(err, redlock.ErrNoQuorum) {
					t.Errorf("on healthy masters: %v", err)
				}
				if isEnding && err == nil {
					ends.Add(1)
				}
			}
		})
	}
	workers.Wait()
	if n := ends.Load(); n != 1 {
		t.Errorf("%d calls have ended the lease", n)
	}
	locktest.WantEnded(t, l, redlock.ErrReleased)
	locktest.WantLastEvents(t, events.Since(0))
}
