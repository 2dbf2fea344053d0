package tracing_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"go.opentelemetry.io/otel/attribute"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/tracing"
)

// echoGuard fails with the unquoted name.
type echoGuard struct{}

func (echoGuard) Check(_ context.Context, name string, _ fencing.Token) error {
	return errors.New(name)
}

func TestAttach_ExportsValidUTF8(t *testing.T) {
	runTraced(t, func(t *testing.T, s *fixture) {
		_, _ = s.Client().Mutex("order:\xff", redlock.WithFence(echoGuard{})).TryAcquire(t.Context())
		span := s.endedSpans()[0]
		for _, got := range []string{
			formatAttrs(span.Attributes), span.Status.Description, fmt.Sprint(s.metricValues("redlock.acquire.duration")),
		} {
			// Slices are printed as JSON, which escapes invalid bytes.
			if !utf8.ValidString(got) || strings.Contains(got, `\ufffd`) || !strings.Contains(got, "order:\uFFFD") {
				t.Errorf("exported %q, want the invalid byte replaced", got)
			}
		}
	}, tracing.WithLabels(func(a redlock.Acquisition) []attribute.KeyValue {
		return []attribute.KeyValue{attribute.String(a.Name, a.Name), attribute.StringSlice("names", []string{a.Name})}
	}))
}
