package tracing_test

import (
	"context"
	"testing"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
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

func TestAttach_FailedReleaseDoesNotFailHold(t *testing.T) {
	runTraced(t, func(t *testing.T, s *fixture) {
		must(t, redlock.Do(t.Context(), s.Client().Mutex("a"), func(context.Context) error {
			s.Node(0).Stop()
			s.Node(1).Stop()
			return nil
		}))
		s.wantSpans("acquire mutex ok", "hold mutex ok", "release mutex no_quorum")
		s.wantMetric("redlock.lease.lost", map[string]int64{"": 0})
	})
}
