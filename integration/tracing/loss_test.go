package tracing_test

import (
	"context"
	"testing"

	"github.com/redquorum/locks/internal/testsupport/locktest"
)

func TestAttach_CountsLossThatReleaseFinds(t *testing.T) {
	runTraced(t, func(t *testing.T, s *fixture) {
		m := s.Client().Mutex("lost")
		lost := locktest.Acquire(t, m)
		locktest.Acquire(t, s.Client().Mutex("kept"))
		must(t, m.ForceRelease(t.Context(), lost.Holder()))
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(lost.Release(ctx))
		must(t, s.Client().Shutdown(ctx)) // its cause says nothing about the other lease
		s.wantMetric("redlock.lease.lost", map[string]int64{"": 1})
	})
}
