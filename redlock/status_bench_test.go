package redlock_test

import (
	"fmt"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// The time per holder must not grow with the number of holders.
func BenchmarkInspect(b *testing.B) {
	c := locktest.Open(b, redistest.Start(b, 3), redlock.WithTTL(time.Hour), redlock.WithNodeTimeout(time.Minute))
	semaphore, rw := c.Semaphore("a", redlock.MaxPermits), c.RWMutex("a")
	for _, tt := range []struct {
		kind string
		of   inspector
		take redlock.Locker
	}{{"semaphore", semaphore, semaphore}, {"readers", rw, rw.Reader()}} {
		held := 0
		for _, holders := range []int{100, 1000, 10_000} {
			b.Run(fmt.Sprintf("%s/%d", tt.kind, holders), func(b *testing.B) {
				var acquires errgroup.Group
				acquires.SetLimit(50)
				for ; held < holders; held++ {
					acquires.Go(func() error {
						_, err := tt.take.Acquire(b.Context())
						return err
					})
				}
				locktest.WantErr(b, acquires.Wait(), nil)
				for b.Loop() {
					if s, err := tt.of.Inspect(b.Context()); err != nil || len(s.Holders) != holders {
						b.Fatalf("error %v, want %d holders", err, holders)
					}
				}
				b.ReportMetric(float64(b.Elapsed())/float64(b.N*holders), "ns/holder")
			})
		}
	}
}
