package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/trace"

	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/tracing"
)

const observedCallers = 16

// observed are the ways to observe a client, from none to spans and metrics of everything.
var observed = []contestant{
	{name: "nobody", sends: contestants[0].sends, open: openRedlock()},
	{name: "an observer", sends: contestants[0].sends, open: openRedlock(redlock.WithObserver(func(context.Context, redlock.Event) {}))},
	{name: "tracing", sends: contestants[0].sends, open: openTraced},
}

// look prints what it costs to observe a client.
func (p *plan) look(ctx context.Context, out io.Writer) (err error) {
	m, err := startMasters(ctx, 3)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.stop()) }()
	by, err := p.byTurns(ctx, m, observed, observedCallers)
	if err != nil {
		return err
	}
	alone := by[observed[0].name]
	fmt.Fprintf(out, "Observed by, N=3 c=%d:", observedCallers)
	for _, c := range observed {
		f := by[c.name]
		traced := f[rate] / alone[rate]
		fmt.Fprintf(out, " %s %.0f ops/s (%.2f), %.1f allocs/op;", c.name, f[rate], traced, f[allocs])
	}
	fmt.Fprint(out, "\n\n")
	return nil
}

// tracedPeer makes spans and metrics of everything that it does, and sends them nowhere.
type tracedPeer struct {
	redlockPeer
	tracers *trace.TracerProvider
	meters  *metric.MeterProvider
}

func openTraced(addrs []string) (peer, error) {
	p := tracedPeer{
		tracers: trace.NewTracerProvider(trace.WithBatcher(nowhere{})),
		meters:  metric.NewMeterProvider(metric.WithReader(metric.NewManualReader())),
	}
	var err error
	if p.redlockPeer, err = newRedlockPeer(addrs); err == nil {
		tracing.Attach(p.client, tracing.WithTracerProvider(p.tracers), tracing.WithMeterProvider(p.meters))
	}
	return p, err
}

func (p tracedPeer) close() error {
	ctx := context.Background()
	return errors.Join(p.redlockPeer.close(), p.tracers.Shutdown(ctx), p.meters.Shutdown(ctx))
}

// nowhere is an exporter that takes all spans, and does nothing with them.
type nowhere struct{}

func (nowhere) ExportSpans(context.Context, []trace.ReadOnlySpan) error { return nil }
func (nowhere) Shutdown(context.Context) error                          { return nil }
