package tracing_test

import (
	"fmt"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/attribute"

	"github.com/redquorum/locks/redlock"
)

func TestAttach_BoundsNamesInSpans(t *testing.T) {
	const limit = 1024 // as in the manual
	a, b := strings.Repeat("a", redlock.MaxNameLen), strings.Repeat("b", redlock.MaxNameLen)
	many := []string{a, b}
	for i := range 20 {
		many = append(many, fmt.Sprintf("c%0511d", i))
	}
	for name, tt := range map[string]struct {
		names []string
		want  string
	}{
		"the longest name":     {[]string{a}, a},
		"a group at the limit": {[]string{a, b[1:]}, a + "," + b[1:]},
		"one byte more":        {[]string{a, b}, (a + "," + b)[:limit] + "…"},
		"a cut character":      {[]string{a, b[2:] + "é"}, a + "," + b[2:] + "\uFFFD…"},
		"many long names":      {many, (a + "," + b)[:limit] + "…"},
	} {
		runTraced(t, func(t *testing.T, s *fixture) {
			s.Node(0).Stop() // so that the span has an error
			s.Node(1).Stop()
			_, _ = s.Client().Group(tt.names).TryAcquire(t.Context())
			span := s.endedSpans()[0]
			attributes := attribute.NewSet(span.Attributes...)
			if got, _ := attributes.Value("redlock.name"); got.AsString() != tt.want {
				t.Errorf("%s: got a name of %d bytes, want %d", name, len(got.AsString()), len(tt.want))
			}
			if size := len(span.Status.Description); size == 0 || size > limit {
				t.Errorf("%s: the error has %d bytes", name, size)
			}
		})
	}
}
