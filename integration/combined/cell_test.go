package combined_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
	"github.com/redquorum/locks/tracing"
)

// A cell is one combination, with all that it reports. It is the runner's Locker, so that it learns of the lease even
// if the work gets no context.
type cell struct {
	*fakelock.Fake
	kind
	runner
	isFenced bool
	t        *testing.T
	guard    fencing.Guard
	log      locktest.Log
	events   locktest.Recorder
	metrics  *metric.ManualReader

	lease    *redlock.Lease     // the first one; Lead may acquire another
	ctx      context.Context    // of the work
	result   error              // of the work
	cancel   context.CancelFunc // of the runner's context
	closing  sync.WaitGroup
	isClosed bool
	runs     int // of the work

	leaseCause, workCause error // of the two contexts, when the work returned
}

func newCell(t *testing.T, kindName string, r runner, fenced bool) *cell {
	c := &cell{t: t, runner: r, isFenced: fenced, guard: fencing.NewMemoryGuard(), metrics: metric.NewManualReader()}
	opts := []redlock.ClientOption{c.log.Option(), redlock.WithObserver(c.events.Observe), redlock.WithMaxHold(maxHold)}
	if fenced {
		opts = append(opts, redlock.WithFence(c.guard))
	}
	c.Fake = fakelock.New(t, fakelock.WithClientOptions(opts...))
	c.kind = kinds(c.Client())[kindName]
	t.Cleanup(tracing.Attach(c.Client(), tracing.WithMeterProvider(metric.NewMeterProvider(metric.WithReader(c.metrics)))))
	return c
}

func (c *cell) Acquire(ctx context.Context) (*redlock.Lease, error) {
	return c.recordLease(c.lock.Acquire(ctx))
}

func (c *cell) TryAcquire(ctx context.Context) (*redlock.Lease, error) {
	return c.recordLease(c.lock.TryAcquire(ctx))
}

func (c *cell) recordLease(lease *redlock.Lease, err error) (*redlock.Lease, error) {
	c.must(err)
	if c.lease == nil {
		c.lease = lease
	}
	return lease, nil
}

// play holds the lock until the ending has happened, and returns the runner's error.
func (c *cell) play(end ending) error {
	defer func() {
		if r := recover(); r != nil && r != any(errWork) {
			panic(r)
		}
		c.closing.Wait()
		c.startMajority()
	}()
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	return c.run(ctx, c, func(ctx context.Context) error {
		c.runs++
		if c.runs > 1 { // Lead has won the lock again
			return nil
		}
		c.ctx, c.cancel = ctx, cancel
		c.must(c.write(c.lease))
		time.Sleep(time.Millisecond) // until all masters have the lock
		end.cause(c)
		synctest.Wait()
		c.leaseCause, c.workCause = context.Cause(c.lease.Context()), context.Cause(ctx)
		return c.result
	})
}

// write checks the token as the manual shows.
func (c *cell) write(lease *redlock.Lease) error {
	for _, name := range lease.Names() {
		if err := c.guard.Check(c.t.Context(), name, lease.Token()); err != nil {
			return err
		}
	}
	return nil
}

// verify makes the work pass on an error of the library, as most work does once it is canceled.
func (c *cell) verify() { c.result = c.lease.Verify(c.ctx) }

func (c *cell) awaitEnd() {
	<-c.lease.Context().Done()
	c.verify()
}

func (c *cell) forceRelease() { c.must(c.operator.ForceRelease(c.ctx, c.lease.Holder())) }

func (c *cell) stopMajority() {
	c.Node(0).Stop()
	c.Node(1).Stop()
}

func (c *cell) startMajority() {
	c.Node(0).Start()
	c.Node(1).Start()
}

// closeWith closes the client beside the work. A nil error shows that the lock was released.
func (c *cell) closeWith(closeClient func() error) {
	c.isClosed = true
	c.closing.Go(func() {
		if err := closeClient(); err != nil {
			c.t.Error(err)
		}
	})
	c.awaitEnd()
}

// metricSums returns the total of each counter, by name.
func (c *cell) metricSums() map[string]int {
	locktest.Settle()
	var all metricdata.ResourceMetrics
	c.must(c.metrics.Collect(c.t.Context(), &all))
	sums := map[string]int{}
	for _, m := range all.ScopeMetrics[0].Metrics {
		sum, _ := m.Data.(metricdata.Sum[int64])
		for _, point := range sum.DataPoints {
			sums[m.Name] += int(point.Value)
		}
	}
	return sums
}

func (c *cell) must(err error) {
	c.t.Helper()
	locktest.WantErr(c.t, err, nil)
}
