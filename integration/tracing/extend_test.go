package tracing_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// failExtension makes one extension of the lease fail without ending the lease.
func (s *fixture) failExtension(lease *redlock.Lease) {
	s.t.Helper()
	s.Node(0).Stop()
	s.Node(1).Stop()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Millisecond) // which leaves no time for a retry
	defer cancel()
	if err := lease.Extend(ctx, time.Minute); !errors.Is(err, redlock.ErrNoQuorum) {
		s.t.Fatalf("Extend: %v, want ErrNoQuorum", err)
	}
	s.Node(0).Start()
	s.Node(1).Start()
}

// wantSpans checks the name and outcome of each span, in order.
func (s *fixture) wantSpans(want ...string) {
	s.t.Helper()
	var got []string
	for _, span := range s.endedSpans() {
		got = append(got, fmt.Sprint(span.Name, " ", attrValue(span.Attributes, "redlock.outcome")))
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("spans %q, want %q", got, want)
	}
}

func TestAttach_RenewalsAddNoSpans(t *testing.T) {
	runTraced(t, func(t *testing.T, s *fixture) {
		must(t, redlock.Lead(t.Context(), s.Client().Mutex("a"), func(context.Context) error {
			time.Sleep(time.Minute)
			return nil
		}))
		s.wantSpans("acquire mutex ok", "hold mutex ok", "release mutex ok")
	})
}

func TestAttach_MeasuresEveryExtension(t *testing.T) {
	runTraced(t, func(t *testing.T, s *fixture) {
		lease := locktest.Acquire(t, s.Client().Mutex("a"))
		answers := func() (n int64) {
			for _, count := range s.metricValues("redlock.node.answers") {
				n += count
			}
			return n
		}
		before := answers()
		must(t, lease.Extend(t.Context(), time.Minute))
		if n := answers() - before; n < 2 {
			t.Errorf("the extension has added %d answers, want a quorum", n)
		}
		s.failExtension(lease)
		s.wantSpans("acquire mutex ok", "extend mutex no_quorum")
		s.wantMetric("redlock.extend.duration", map[string]int64{
			"redlock.outcome=ok redlock.primitive=mutex":        1,
			"redlock.outcome=no_quorum redlock.primitive=mutex": 1,
		})
		must(t, lease.Release(t.Context()))
	})
}
