package tracing

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/redquorum/locks/internal/quorum"
	"github.com/redquorum/locks/redlock"
)

// buckets are the limits of the histograms in seconds, from a round trip to a long wait.
var buckets = []float64{0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300}

// labelled has the attributes of a measurement, in the two forms that instruments need.
type labelled struct {
	add    []metric.AddOption
	record []metric.RecordOption
}

// label makes both forms once, for many measurements.
func label(attrs ...attribute.KeyValue) labelled {
	set := metric.WithAttributeSet(attribute.NewSet(sanitize(attrs...)...))
	return labelled{[]metric.AddOption{set}, []metric.RecordOption{set}}
}

// state is what a counter counts until it is over.
type state struct {
	counter metric.Int64UpDownCounter
	attrs   []metric.AddOption
}

// recorder makes spans and metrics of events. It gets one event at a time.
type recorder struct {
	tracer trace.Tracer
	labels func(a redlock.Acquisition) []attribute.KeyValue // nil: only our own

	acquiring, holding, extending, releasing metric.Float64Histogram
	active, down, missing                    metric.Int64UpDownCounter
	answers, lost                            metric.Int64Counter

	states map[any]state // by id of a lease, or name of a master that is down; "" if too few of them vote

	// Attributes that were made before, as making them costs more than everything else:
	sets  map[[2]string]labelled // by primitive and outcome
	known map[[2]string]labelled // by node and vote
}

func newRecorder(c config) *recorder {
	m := c.meters.Meter(ScopeName)
	return &recorder{
		tracer:    c.tracers.Tracer(ScopeName),
		labels:    c.labels,
		acquiring: duration(m, "redlock.acquire.duration", "How long it took to acquire a lock, or to fail, including the wait"),
		holding:   duration(m, "redlock.hold.duration", "How long leases were held until they were released or lost"),
		extending: duration(m, "redlock.extend.duration", "How long extensions of leases took"),
		releasing: duration(m, "redlock.release.duration", "How long releases took"),
		active: must(m.Int64UpDownCounter("redlock.lease.active", metric.WithUnit("{lease}"),
			metric.WithDescription("Leases that are held"))),
		down: must(m.Int64UpDownCounter("redlock.node.down", metric.WithUnit("{node}"),
			metric.WithDescription("Masters that give no usable answers"))),
		missing: must(m.Int64UpDownCounter("redlock.quorum.missing", metric.WithUnit("{client}"),
			metric.WithDescription("Clients that cannot get a lock, as too few masters vote"))),
		lost: must(m.Int64Counter("redlock.lease.lost", metric.WithUnit("{lease}"),
			metric.WithDescription("Leases that were lost"))),
		answers: must(m.Int64Counter("redlock.node.answers", metric.WithUnit("{answer}"),
			metric.WithDescription("What masters had answered when an operation was decided"))),
		states: map[any]state{},
		sets:   map[[2]string]labelled{},
		known:  map[[2]string]labelled{},
	}
}

// start begins the time series that alerts watch. An alert notices an increase only if there was a value before.
func (r *recorder) start(nodes []string) {
	ctx := context.Background()
	for _, n := range nodes {
		r.down.Add(ctx, 0, label(nodeKey.String(n)).add...)
	}
	r.missing.Add(ctx, 0)
	r.lost.Add(ctx, 0)
}

func duration(m metric.Meter, name, description string) metric.Float64Histogram {
	return must(m.Float64Histogram(name, metric.WithUnit("s"), metric.WithDescription(description), metric.WithExplicitBucketBoundaries(buckets...)))
}

// must hands an error to OpenTelemetry. The instrument can still be used, but may do nothing.
func must[I any](instrument I, err error) I {
	if err != nil {
		otel.Handle(err)
	}
	return instrument
}

func (r *recorder) observe(ctx context.Context, e redlock.Event) {
	ctx = trace.ContextWithSpan(ctx, trace.SpanFromContext(ctx)) // to the top of the context, as each span looks for it several times
	switch e := e.(type) {
	case redlock.AcquireEvent:
		r.record(ctx, operation{"acquire", r.acquiring, e.Acquisition, e.Time.Add(-e.Took), e.Time, e.Votes, e.Err},
			positionKey.Int(e.Position), tokenKey.Int64(int64(e.Token)))
		if e.Err == nil {
			r.begin(ctx, e.ID, r.active, r.attributes(e.Acquisition, ""))
		}
	case redlock.ExtendEvent:
		r.record(ctx, operation{"extend", r.extending, e.Acquisition, e.Time.Add(-e.Took), e.Time, e.Votes, e.Err})
	case redlock.LossEvent:
		r.record(ctx, operation{"hold", r.holding, e.Acquisition, e.Time.Add(-e.Held), e.Time, nil, e.Err})
		r.lost.Add(ctx, 1)
		r.end(ctx, e.ID)
	case redlock.ReleaseEvent:
		began := e.Time.Add(-e.Took)
		r.record(ctx, operation{"hold", r.holding, e.Acquisition, began.Add(-e.Held), began, nil, nil})
		if !e.Detached {
			r.record(ctx, operation{"release", r.releasing, e.Acquisition, began, e.Time, e.Votes, e.Err})
		}
		r.end(ctx, e.ID)
	case redlock.NodeEvent:
		if e.Up {
			r.end(ctx, e.Node)
		} else {
			r.begin(ctx, e.Node, r.down, label(nodeKey.String(e.Node)))
		}
	case redlock.QuorumEvent:
		if e.Up {
			r.end(ctx, "")
		} else {
			r.begin(ctx, "", r.missing, label())
		}
	}
}

// operation is something that took time. It gets a span and a measurement.
type operation struct {
	verb       string
	durations  metric.Float64Histogram
	of         redlock.Acquisition
	began, end time.Time
	votes      []redlock.NodeVote
	err        error
}

// record makes a span of the operation, and measures it.
func (r *recorder) record(ctx context.Context, o operation, more ...attribute.KeyValue) {
	outcome := outcomeOf(o.err)
	ctx, span := r.tracer.Start(ctx, o.verb+" "+o.of.Primitive, trace.WithTimestamp(o.began))
	o.durations.Record(ctx, o.end.Sub(o.began).Seconds(), r.attributes(o.of, outcome).record...)
	granted := 0
	for _, v := range o.votes {
		if errors.Is(v.Err, quorum.ErrNotAwaited) {
			continue
		}
		r.answers.Add(ctx, 1, r.answer(v).add...)
		if v.Vote == redlock.VoteGranted {
			granted++
		} else if span.IsRecording() {
			span.AddEvent("vote", trace.WithTimestamp(o.end), trace.WithAttributes(
				nodeKey.String(validUTF8(v.Node)), voteKey.String(string(v.Vote)), reasonKey.String(validUTF8(reason(v)))))
		}
	}
	if span.IsRecording() {
		attrs := make([]attribute.KeyValue, 0, len(more)+5)
		span.SetAttributes(append(append(attrs, more...),
			acquisitionKey.Int64(o.of.ID), nameKey.String(validUTF8(o.of.Name)), primitiveKey.String(o.of.Primitive),
			outcomeKey.String(string(outcome)), grantedKey.Int(granted))...)
		if outcome.isFault() {
			span.SetStatus(codes.Error, validUTF8(o.err.Error()))
			span.SetAttributes(errorKey.String(string(outcome)))
		}
	}
	span.End(trace.WithTimestamp(o.end))
}

// reason returns why a master did not grant.
func reason(v redlock.NodeVote) string {
	if v.Err != nil {
		return v.Err.Error()
	}
	return v.Reason
}

// answer returns the attributes of a master's answer.
func (r *recorder) answer(v redlock.NodeVote) labelled {
	key := [2]string{v.Node, string(v.Vote)}
	attrs, known := r.known[key]
	if !known {
		attrs = label(nodeKey.String(v.Node), voteKey.String(string(v.Vote)))
		r.known[key] = attrs
	}
	return attrs
}

// attributes returns the attributes of a measurement about a lock. If the outcome is "", it is left out.
func (r *recorder) attributes(a redlock.Acquisition, is outcome) labelled {
	key := [2]string{a.Primitive, string(is)}
	if attrs, known := r.sets[key]; known {
		return attrs
	}
	attrs := []attribute.KeyValue{primitiveKey.String(a.Primitive)}
	if is != "" {
		attrs = append(attrs, outcomeKey.String(string(is)))
	}
	if r.labels != nil {
		return label(append(attrs, r.labels(a)...)...)
	}
	r.sets[key] = label(attrs...)
	return r.sets[key]
}

// begin counts a state, unless it is counted already.
func (r *recorder) begin(ctx context.Context, key any, counter metric.Int64UpDownCounter, attrs labelled) {
	if _, counted := r.states[key]; !counted {
		r.states[key] = state{counter, attrs.add}
		counter.Add(ctx, 1, attrs.add...)
	}
}

// end no longer counts a state, if it was counted.
func (r *recorder) end(ctx context.Context, key any) {
	if s, counted := r.states[key]; counted {
		s.counter.Add(ctx, -1, s.attrs...)
		delete(r.states, key)
	}
}

// forget takes back what was counted, as nobody will tell when that ends.
func (r *recorder) forget() {
	for key := range r.states {
		r.end(context.Background(), key)
	}
}
