package tracing

import (
	"context"
	"maps"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/redquorum/locks/redlock"
)

// mismatchRetention is how long a mismatch is reported after its last event. It spans several scrapes.
const mismatchRetention = 5 * time.Minute

// mismatchGauge reports the clients with other masters. Their labels change with every process, so the gauge is
// asynchronous: its series end, whereas those of a counter would accumulate.
type mismatchGauge struct {
	registration metric.Registration

	mu        sync.Mutex
	byMasters map[string]redlock.MismatchEvent
}

func newMismatchGauge(m metric.Meter) *mismatchGauge {
	g := &mismatchGauge{byMasters: map[string]redlock.MismatchEvent{}}
	gauge := handleError(m.Int64ObservableGauge("redlock.client.mismatch", metric.WithUnit("{configuration}"),
		metric.WithDescription("Other clients that can hold the same lock, as they use other masters")))
	g.registration = handleError(m.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.expire()
		for masters, e := range g.byMasters {
			o.ObserveInt64(gauge, 1, metric.WithAttributes(sanitize(clientKey.String(e.Label), mastersKey.String(masters))...))
		}
		return nil
	}, gauge))
	return g
}

// record starts or prolongs the series for the masters of e. The series keeps its first label, so that its alert
// does not resolve and fire again for each process.
func (g *mismatchGauge) record(e redlock.MismatchEvent) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.expire()
	masters := strings.Join(e.Nodes, ",")
	if earlier, ok := g.byMasters[masters]; ok {
		e.Label = earlier.Label
	}
	g.byMasters[masters] = e
}

// expire removes the mismatches that have ended. The caller holds mu.
func (g *mismatchGauge) expire() {
	maps.DeleteFunc(g.byMasters, func(_ string, e redlock.MismatchEvent) bool {
		return time.Since(e.Time) > mismatchRetention
	})
}
