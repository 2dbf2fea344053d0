package fakelock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

// callSummaries returns one line per call, with each error reduced to its sentinel.
func callSummaries(fake *fakelock.Fake) (lines []string) {
	for _, c := range fake.Calls() {
		for _, class := range []error{redlock.ErrNotAcquired, redlock.ErrReleased, redlock.ErrLeaseLost, redlock.ErrInvalid} {
			if errors.Is(c.Err, class) {
				c.Err = class
			}
		}
		lines = append(lines, c.String())
	}
	return lines
}

func wantCalls(t *testing.T, fake *fakelock.Fake, want ...string) {
	t.Helper()
	if got := callSummaries(fake); !slices.Equal(got, want) {
		t.Errorf("calls\n%q, want\n%q", got, want)
	}
}

// An API call is recorded once, however many requests it sends.
func TestCalls_RecordsEachOnce(t *testing.T) {
	fake := fakelock.New(t)
	c, ctx := fake.Client(), t.Context()
	fake.Hold("taken")
	wantHeld(t, c.Mutex("taken"))
	l := tryAcquire(t, c.Group([]string{"b", "a"}))
	_ = l.Extend(ctx, time.Minute)
	_ = l.Verify(ctx)
	release(t, l)
	_ = l.Release(ctx)
	release(t, tryAcquire(t, c.Semaphore("s", 2)))
	rw := c.RWMutex("rw")
	l = tryAcquire(t, rw.Writer())
	_ = rw.Downgrade(ctx, l)
	release(t, l)
	release(t, tryAcquire(t, rw.Reader()))
	_, _ = c.Mutex("").Acquire(ctx)
	_, _ = c.Group(nil).TryAcquire(ctx)
	wantCalls(t, fake,
		`TryAcquire mutex "taken": not acquired`,
		`TryAcquire group "a,b": ok`, `Extend group "a,b": ok`, `Verify group "a,b": ok`,
		`Release group "a,b": ok`, `Release group "a,b": lease released`,
		`TryAcquire semaphore "s" of 2: ok`, `Release semaphore "s" of 2: ok`,
		`TryAcquire writer "rw": ok`, `Downgrade writer "rw": ok`, `Release writer "rw": ok`,
		`TryAcquire reader "rw": ok`, `Release reader "rw": ok`,
		`Acquire mutex "": invalid`, `TryAcquire mutex "": invalid`,
	)
	fake.ClearCalls()
	wantCalls(t, fake)
}

func TestCalls_OmitsInternalCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := fakelock.New(t)
		_ = redlock.Do(t.Context(), fake.Client().Mutex("x"), func(context.Context) error {
			time.Sleep(time.Minute) // spans several renewals
			fake.Lose("x")
			return nil
		})
		wantCalls(t, fake, `Acquire mutex "x": ok`, `Release mutex "x": lease lost`)
	})
}

func TestCalls_RecordsTiming(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := fakelock.New(t)
		fake.Hold("x")
		start := time.Now()
		go func() { _, _ = fake.Client().Mutex("x", redlock.WithWait(5*time.Second)).Acquire(t.Context()) }()
		time.Sleep(time.Second)
		release(t, tryAcquire(t, fake.Client().Mutex("y")))
		wantCalls(t, fake, `Acquire mutex "x": pending`, `TryAcquire mutex "y": ok`, `Release mutex "y": ok`)
		time.Sleep(time.Minute)
		calls := fake.Calls()
		if c := calls[0]; c.Pending || !c.Time.Equal(start) || c.Took != 5*time.Second || !errors.Is(c.Err, redlock.ErrWaitExpired) {
			t.Errorf("the call that waited: %+v", c)
		}
		if c := calls[1]; !c.Time.Equal(start.Add(time.Second)) || c.Took != 0 {
			t.Errorf("the call that did not: %+v", c)
		}
	})
}

// A cleared call does not reappear when it returns.
func TestClearCalls_DropsPending(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := fakelock.New(t)
		fake.Hold("x")
		go func() { _, _ = fake.Client().Mutex("x", redlock.WithWait(time.Second)).Acquire(t.Context()) }()
		synctest.Wait()
		fake.ClearCalls()
		time.Sleep(time.Minute)
		wantCalls(t, fake)
	})
}

func TestCalls_RecordsEffectiveOptions(t *testing.T) {
	fake := fakelock.New(t, fakelock.WithClientOptions(redlock.WithTTL(time.Minute), redlock.WithFenceIdleTTL(time.Hour)))
	c := fake.Client()
	defaults := fakelock.Options{TTL: time.Minute, ExtendInterval: 20 * time.Second, FenceIdleTTL: time.Hour}
	changed := fakelock.Options{
		TTL: 30 * time.Second, Wait: time.Second, Attempts: 7, AutoExtend: true, ExtendInterval: 5 * time.Second,
		MaxHold: time.Hour, MinHold: 10 * time.Millisecond, Fair: true,
	}
	l := tryAcquire(t, c.Mutex("x"))
	_ = l.Extend(t.Context(), time.Hour)
	release(t, l)
	release(t, tryAcquire(t, c.Mutex("x", redlock.WithTTL(changed.TTL), redlock.WithWait(changed.Wait),
		redlock.WithRetry(redlock.RetryPolicy{Attempts: changed.Attempts}),
		redlock.WithAutoExtend(true), redlock.WithExtendInterval(changed.ExtendInterval),
		redlock.WithMaxHold(changed.MaxHold), redlock.WithMinHold(changed.MinHold),
		redlock.WithFair(true), redlock.WithFenceIdleTTL(0))))
	release(t, tryAcquire(t, c.Semaphore("s", 4)))
	extended, semaphore := defaults, defaults
	extended.TTL = time.Hour
	semaphore.Fair, semaphore.Permits = true, 4
	for i, want := range []fakelock.Options{defaults, extended, defaults, changed, changed, semaphore, semaphore} {
		if c := fake.Calls()[i]; c.Options != want {
			t.Errorf("%v\nwith %+v, want\n%+v", c, c.Options, want)
		}
	}
}

func TestCalls_Concurrent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := fakelock.New(t)
		for i := range 50 {
			go func() {
				_ = redlock.Do(t.Context(), fake.Client().Mutex(fmt.Sprint(i%5)), func(context.Context) error { return nil })
			}()
		}
		time.Sleep(time.Minute)
		if n := len(fake.Calls()); n != 100 {
			t.Errorf("%d calls, want 100", n)
		}
	})
}

func TestFake_TracksHandover(t *testing.T) {
	f := fakelock.New(t)
	for _, m := range []locktest.Resumer{f.Client().Mutex("export"), f.Client().Semaphore("export", 2)} {
		f.ClearCalls()
		first, _ := m.Acquire(t.Context()) // Resume fails if either of these does
		handle, _ := first.Detach(t.Context())
		second, err := m.Resume(t.Context(), handle)
		if err != nil {
			t.Fatal(err)
		}
		f.Lose("export")
		if cause := context.Cause(second.Context()); !errors.Is(cause, redlock.ErrLeaseLost) {
			t.Errorf("cause after Lose: %v", cause)
		}
		recorded := func(c fakelock.Call, method string) bool { return c.Method == method }
		if !slices.EqualFunc(f.Calls(), []string{"Acquire", "Detach", "Resume"}, recorded) {
			t.Errorf("calls: %v", f.Calls())
		}
	}
}
