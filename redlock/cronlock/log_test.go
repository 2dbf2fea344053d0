package cronlock_test

import (
	"context"
	"log/slog"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/redlock/cronlock"
	"github.com/redquorum/locks/testing/fakelock"
)

// captureLog returns a function that checks how many lines slog.Default has received with a text.
func captureLog(t *testing.T) func(lines int, text string) {
	var log strings.Builder
	previous := slog.Default()
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	t.Cleanup(func() { slog.SetDefault(previous) })
	return func(lines int, text string) {
		t.Helper()
		if strings.Count(log.String(), "\n") != lines || !strings.Contains(log.String(), text) {
			t.Errorf("want %d lines with %q:\n%s", lines, text, log.String())
		}
		log.Reset()
	}
}

func TestLocker_LogsWhyJobIsSkipped(t *testing.T) {
	wantLog := captureLog(t)
	synctest.Test(t, func(t *testing.T) {
		f := fakelock.New(t, fakelock.WithNodes(1))
		locker := cronlock.NewLocker[gocronLock](f.Client())
		tick := func(ctx context.Context, job string) {
			for range 2 {
				if lock, err := locker.Lock(ctx, job); err == nil {
					_ = lock.Unlock(ctx)
				}
			}
		}
		tick(t.Context(), strings.Repeat("a", 600))
		wantLog(1, "512")
		for range 2 {
			f.Node(0).Stop()
			tick(t.Context(), "report")
			f.Node(0).Start()
			tick(t.Context(), "report")
			wantLog(1, "no quorum")
		}

		lock, _ := locker.Lock(t.Context(), "report")
		tick(t.Context(), "report")
		_ = lock.Unlock(t.Context())
		stopped, stop := context.WithCancel(t.Context())
		stop()
		tick(stopped, "report")
		_ = f.Client().Close()
		tick(t.Context(), "report")
		wantLog(0, "")
	})
}

func TestJobWrapper_LogsWithoutReport(t *testing.T) {
	wantLog := captureLog(t)
	synctest.Test(t, func(t *testing.T) {
		f := fakelock.New(t, fakelock.WithNodes(1))
		invalid := f.Client().Mutex("report", redlock.WithMinHold(60))
		job := cronlock.SkipIfHeld[cronJob](invalid, nil)(jobFunc(func() {}))
		job.Run()
		job.Run()
		wantLog(1, "WithMinHold")
		cronlock.SkipIfHeld[cronJob](invalid, func(error) {})(jobFunc(func() {})).Run()
		cronlock.SkipIfHeld[cronJob](f.Client().Mutex("report"), nil)(jobFunc(f.Node(0).Stop)).Run() // only the release fails
		wantLog(0, "")
	})
}

func TestDelayedJob_LogsThatItGaveUp(t *testing.T) {
	wantLog := captureLog(t)
	for _, limit := range []redlock.Option{redlock.WithWait(time.Second), redlock.WithRetry(redlock.RetryPolicy{Attempts: 2})} {
		synctest.Test(t, func(t *testing.T) {
			f := fakelock.New(t, fakelock.WithNodes(1))
			f.Hold("report")
			locker, untilDeadline := cronlock.NewLocker[gocronLock](f.Client(), limit), cronlock.NewLocker[gocronLock](f.Client())
			locker.Wait, untilDeadline.Wait = true, true
			for _, run := range []func(){
				cronlock.DelayIfHeld[cronJob](f.Client().Mutex("report", limit), nil)(jobFunc(func() {})).Run,
				func() { _, _ = locker.Lock(t.Context(), "report") },
				func() {
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					defer cancel()
					_, _ = untilDeadline.Lock(ctx, "report")
				},
			} {
				run()
				run()
				wantLog(1, "held for too long")
				f.Node(0).Stop()
				run()
				run()
				wantLog(1, "no other host is known")
				f.Node(0).Start()
			}
		})
	}
}

func TestLocker_LogsFunctionNameOnce(t *testing.T) {
	wantLog := captureLog(t)
	nameOf := func(f any) string { return runtime.FuncForPC(reflect.ValueOf(f).Pointer()).Name() } // as gocron does
	locker := cronlock.NewLocker[gocronLock](fakelock.New(t).Client())
	for name, lines := range map[string]int{
		"main.main.func1": 1, "main.report": 1, "example.org/lib.Start.func2.1": 1,
		nameOf(func() {}): 1, nameOf(t.Fail): 1, nameOf(captureLog): 1,
		"report": 0, "billing.daily": 0, "exports/users.csv": 0, "maintenance.func": 0,
	} {
		for range 2 {
			lock, err := locker.Lock(t.Context(), name)
			if err != nil {
				t.Fatal(err)
			}
			_ = lock.Unlock(t.Context())
		}
		wantLog(lines, strings.Repeat(name, lines))
	}
}
