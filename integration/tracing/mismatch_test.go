package tracing_test

import (
	"testing"
	"time"

	"go.opentelemetry.io/otel/sdk/metric"

	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/tracing"
)

func TestAttach_ReportsMismatchWhileItLasts(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		const name = "redlock.client.mismatch"
		listed, one := bridge.Redlock.WithRoster(true), &locktest.Cluster{T: t, Nodes: cl.Nodes[:1]}
		c, s := cl.Client(listed), &fixture{t: t, reader: metric.NewManualReader()}
		detach := tracing.Attach(c.Client, tracing.WithMeterProvider(metric.NewMeterProvider(metric.WithReader(s.reader))))
		meet := func(label string) {
			locktest.WantTry(t, one.Client(listed, redlock.WithLabel(label)).Mutex("a"), nil)
			awaitEvents()
			locktest.WantTry(t, c.Mutex("b"), nil)
		}
		for _, label := range []string{"first", "second", "third"} {
			meet(label)
			time.Sleep(4 * time.Minute)
			s.wantMetric(name, map[string]int64{"redlock.client=first redlock.masters=n1": 1})
		}
		time.Sleep(2 * time.Minute)
		s.wantMetric(name, map[string]int64{})
		meet("fourth")
		s.wantMetric(name, map[string]int64{"redlock.client=fourth redlock.masters=n1": 1})
		detach()
		s.wantMetric(name, map[string]int64{})
	})
}
