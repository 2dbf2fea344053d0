// Package tracing makes OpenTelemetry spans and metrics of what happens to a client's locks.
//
//	client, err := redlock.Open(urls)
//	…
//	detach := tracing.Attach(client)
//	defer detach()
//
// If somebody else has the lock, the span is not marked as failed. docs/observability.md lists all names.
// Invalid UTF-8 in lock names, labels and error texts is replaced with U+FFFD.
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

// ScopeName is the name of the tracer and of the meter.
const ScopeName = "github.com/redquorum/locks/tracing"

// Option is a setting of Attach.
type Option func(c *config)

type config struct {
	tracerProvider trace.TracerProvider
	meterProvider  metric.MeterProvider
	labels         func(a redlock.Acquisition) []attribute.KeyValue
}

// WithTracerProvider sets where spans go. Default: the global provider.
func WithTracerProvider(p trace.TracerProvider) Option {
	return func(c *config) {
		if p != nil {
			c.tracerProvider = p
		}
	}
}

// WithMeterProvider sets where metrics go. Default: the global provider.
func WithMeterProvider(p metric.MeterProvider) Option {
	return func(c *config) {
		if p != nil {
			c.meterProvider = p
		}
	}
}

// WithLabels adds attributes to the metrics of locks, such as the job that a name belongs to. They must have few
// values, as each combination is a time series of its own. Names of locks are in the spans, but by default not in the
// metrics.
func WithLabels(f func(a redlock.Acquisition) []attribute.KeyValue) Option {
	return func(c *config) { c.labels = f }
}

// Attach makes spans and metrics of everything that the client does from now on, until you call detach. The parent of a
// span is the span in the context that you acquired the lock with. Each span is made when it ends, so your calls do not
// wait for it. Close the client, or call detach, before you shut down the providers.
func Attach(client *redlock.Client, opts ...Option) (detach func()) {
	c := config{tracerProvider: otel.GetTracerProvider(), meterProvider: otel.GetMeterProvider()}
	for _, o := range opts {
		o(&c)
	}
	r := newRecorder(c)
	r.initSeries(client.Nodes())
	stop := client.ObserveWith(captureContext, r.observe)
	return sync.OnceFunc(func() {
		stop()
		r.decrementAll()
	})
}

// captureContext returns what a span needs from the caller's context. When the span is made, this context may belong to another
// request.
func captureContext(ctx context.Context) context.Context {
	return trace.ContextWithSpan(baggage.ContextWithBaggage(ctx, baggage.FromContext(ctx)), trace.SpanFromContext(ctx))
}
