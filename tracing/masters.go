package tracing

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/redlock"
)

// recheckInterval is the time between health checks while a master or the quorum is missing.
const recheckInterval = 10 * time.Second

// observeQuarantines registers the gauge of the masters' quarantines. Each collection also calls onCollect.
func observeQuarantines(m metric.Meter, client *redlock.Client, onCollect func()) metric.Registration {
	gauge := handleError(m.Float64ObservableGauge("redlock.node.quarantine", metric.WithUnit("s"),
		metric.WithDescription("How much longer a master does not vote after a restart or a loss of data")))
	names := client.Nodes()
	return handleError(m.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		onCollect()
		for i, left := range bridge.Redlock.Quarantines(client) {
			o.ObserveFloat64(gauge, left.Seconds(), metric.WithAttributes(sanitize(nodeKey.String(names[i]))...))
		}
		return nil
	}, gauge))
}

// rechecker probes the masters during a failure. A client learns of a recovery only from replies, so the alerts of an
// idle service would otherwise never clear.
type rechecker struct {
	client *redlock.Client

	mu      sync.Mutex
	failing map[any]struct{} // by node name or quorumKey
	timer   *time.Timer      // nil unless a check is due or running
}

// set records whether something is up, and schedules a check if it is not.
func (r *rechecker) set(key any, up bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if up {
		delete(r.failing, key)
		return
	}
	r.failing[key] = struct{}{}
	if r.timer == nil {
		r.timer = time.AfterFunc(recheckInterval, r.check)
	}
}

func (r *rechecker) check() {
	if !r.isNeeded() {
		return
	}
	if _, err := r.client.Health(context.Background()); !errors.Is(err, redlock.ErrClosed) { // its replies cause events
		r.mu.Lock()
		defer r.mu.Unlock()
		r.timer.Reset(recheckInterval)
	}
}

// isNeeded reports whether anything still fails. If not, the next failure schedules a new check.
func (r *rechecker) isNeeded() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.failing) == 0 {
		r.timer = nil
	}
	return r.timer != nil
}

// stop ends the checks. set must not be called afterwards.
func (r *rechecker) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.failing)
}
