// Package tracing instruments a [redlock.Client] with OpenTelemetry spans and metrics.
//
//	client, err := redlock.Open(urls)
//	…
//	detach := tracing.Attach(client)
//	defer detach()
//
// Contention does not mark a span as failed. Invalid UTF-8 in lock names, labels and error texts is replaced with
// U+FFFD. For all span, metric and attribute names, see
// https://github.com/redquorum/locks/blob/HEAD/docs/observability.md.
package tracing

import (
	"context"
	"sync"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/redquorum/locks/redlock"
)

// ScopeName is the instrumentation scope of the tracer and the meter.
const ScopeName = "github.com/redquorum/locks/tracing"

// An Option configures [Attach].
type Option func(c *config)

type config struct {
	tracerProvider trace.TracerProvider
	meterProvider  metric.MeterProvider
	labels         func(a redlock.Acquisition) []attribute.KeyValue
}

// WithTracerProvider sets the tracer provider. The default is the global provider. A nil p is ignored.
func WithTracerProvider(p trace.TracerProvider) Option {
	return func(c *config) {
		if p != nil {
			c.tracerProvider = p
		}
	}
}

// WithMeterProvider sets the meter provider. The default is the global provider. A nil p is ignored.
func WithMeterProvider(p metric.MeterProvider) Option {
	return func(c *config) {
		if p != nil {
			c.meterProvider = p
		}
	}
}

// WithLabels adds the attributes that f returns to lock metrics, for example the job a lock belongs to. Keep their
// cardinality low: each combination is a separate time series. By default, lock names appear only in spans.
func WithLabels(f func(a redlock.Acquisition) []attribute.KeyValue) Option {
	return func(c *config) { c.labels = f }
}

// Attach records spans and metrics for client until detach is called. Each span is a child of the span in the context
// that acquired the lock. Spans are created asynchronously once their operation has ended, so lock calls do not wait
// for them. A successful extension has only metrics.
//
// Call Attach before the client's first use: waits, leases and outages that began earlier are not counted. Call detach
// when you replace the client, as its gauges keep their values after Close.
//
// While a master or the quorum is missing, Attach calls [redlock.Client.Health] every 10 s, so that the metrics of an
// idle client show the recovery.
//
// Close the client or call detach before shutting down the providers. detach is idempotent and safe for concurrent use.
func Attach(client *redlock.Client, opts ...Option) (detach func()) {
	c := config{tracerProvider: otel.GetTracerProvider(), meterProvider: otel.GetMeterProvider()}
	for _, o := range opts {
		o(&c)
	}
	r := newRecorder(c, client)
	stop := client.ObserveWith(captureContext, r.observe)
	return sync.OnceFunc(func() {
		stop()
		r.close()
	})
}

// captureContext pins the caller's span and baggage. By the time an event is recorded, a web framework may have reused
// ctx for another request.
func captureContext(ctx context.Context) context.Context {
	return trace.ContextWithSpan(baggage.ContextWithBaggage(ctx, baggage.FromContext(ctx)), trace.SpanFromContext(ctx))
}
