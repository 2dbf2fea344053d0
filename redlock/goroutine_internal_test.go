package redlock

import (
	"context"
	"runtime"
	"runtime/metrics"
	"runtime/pprof"
	"strings"
	"testing"
)

// If this fails with a new version of Go, Do is still correct, but slow below a deep stack.
func TestGoroutineID_FastPathWorks(t *testing.T) {
	if _, ok := idFromCoroutine(); !ok {
		t.Errorf("a coroutine's trace does not name its creator in %s", runtime.Version())
	}
}

func TestGoroutineID_MatchesFallback(t *testing.T) {
	t.Setenv("GODEBUG", "tracebacklabels=1")
	seen := map[string]bool{}
	for _, label := range []string{"", "x in goroutine 1", "\ncreated by x in goroutine 1\n", strings.Repeat("truncated", 500)} {
		done := make(chan struct{})
		go pprof.Do(t.Context(), pprof.Labels("step", label), func(context.Context) {
			defer close(done)
			runtime.LockOSThread() // the runtime restricts the coroutines of such a goroutine
			defer runtime.UnlockOSThread()
			id, want := goroutineID(), idFromOwnTrace()
			if id != want || seen[id] {
				t.Errorf("label %.30q: ID %q, want %q, and none of %v", label, id, want, seen)
			}
			seen[id] = true
		})
		<-done
	}
}

// With the race detector, each coroutine would leak about 15 KiB.
func TestGoroutineID_UsesCoroutineOnlyWithoutRaceDetector(t *testing.T) {
	created := func() uint64 {
		samples := []metrics.Sample{{Name: "/sched/goroutines-created:goroutines"}}
		metrics.Read(samples)
		return samples[0].Value.Uint64()
	}
	const calls = 1000
	before := created()
	for range calls {
		goroutineID()
	}
	if n := created() - before; (n < calls) != hasRaceDetector {
		t.Errorf("%d calls created %d goroutines; race detector: %v", calls, n, hasRaceDetector)
	}
}
