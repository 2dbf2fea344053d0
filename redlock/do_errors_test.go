package redlock_test

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

type runner = func(context.Context, redlock.Locker, func(context.Context) error) error

func stopMajority(cl *locktest.Cluster) {
	for _, n := range cl.Majority() {
		n.Stop()
	}
}

// runners are Do and the calls that are built on it.
var runners = map[string]runner{
	"Do": redlock.Do, "Lead": redlock.Lead,
	"TryDo": func(ctx context.Context, l redlock.Locker, fn func(context.Context) error) error {
		_, err := redlock.TryDo(ctx, l, fn)
		return err
	},
	"DoValue": func(ctx context.Context, l redlock.Locker, fn func(context.Context) error) error {
		_, err := redlock.DoValue(ctx, l, func(ctx context.Context) (int, error) { return 0, fn(ctx) })
		return err
	},
}

func wantUnchanged(t *testing.T, got, returned error) {
	t.Helper()
	if got != returned { //nolint:errorlint // it must not be wrapped
		t.Errorf("error %v, but the function returned %v", got, returned)
	}
}

func TestDo_ReturnsResultDespiteFailedRelease(t *testing.T) {
	for name, run := range runners {
		for _, returned := range []error{nil, io.EOF} {
			for _, masters := range []int{1, 3} {
				t.Run(name, func(t *testing.T) {
					locktest.RunMainKinds(t, masters, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
						wantUnchanged(t, run(t.Context(), newLock(cl.Client().Client), func(context.Context) error {
							stopMajority(cl)
							return returned
						}), returned)
					})
				})
			}
		}
	}
}

func TestWrap_ReturnsResultDespiteFailedRelease(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		double := redlock.Wrap(cl.Client().Client, "a", func(_ context.Context, n int) (int, error) {
			stopMajority(cl)
			return 2 * n, nil
		})
		if n, err := double(t.Context(), 2); n != 4 || err != nil {
			t.Errorf("%d, %v", n, err)
		}
	})
}

// The release waits for a call in flight, and the lease can end meanwhile. Only a denial casts doubt on the work.
func TestDo_LeaseEndsAfterFunctionHasReturned(t *testing.T) {
	for name, tt := range map[string]struct {
		prepare func(t *testing.T, cl *locktest.Cluster, c *locktest.Client, l *redlock.Lease)
		lost    bool
	}{
		"expiry": {prepare: func(_ *testing.T, _ *locktest.Cluster, _ *locktest.Client, l *redlock.Lease) {
			time.Sleep(l.Validity() - time.Millisecond)
		}},
		"shutdown": {prepare: func(_ *testing.T, _ *locktest.Cluster, c *locktest.Client, _ *redlock.Lease) {
			go func() {
				ctx, cancel := context.WithTimeout(context.Background(), time.Millisecond)
				defer cancel()
				_ = c.Shutdown(ctx)
			}()
		}},
		"denial": {lost: true, prepare: func(t *testing.T, cl *locktest.Cluster, _ *locktest.Client, l *redlock.Lease) {
			locktest.DeleteLocks(t, cl.Nodes, l)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				c := cl.Client()
				err := redlock.Do(t.Context(), c.Mutex("a", redlock.WithAutoExtend(false)), func(ctx context.Context) error {
					lease, _ := redlock.FromContext(ctx)
					c.Inject(locktest.Latency(locktest.NodeTimeout / 2))
					tt.prepare(t, cl, c, lease)
					go func() { _ = lease.Verify(t.Context()) }()
					synctest.Wait()
					return nil
				})
				if tt.lost {
					locktest.WantErr(t, err, redlock.ErrLeaseLost)
				} else {
					wantUnchanged(t, err, nil)
				}
				time.Sleep(time.Second) // for the calls in flight
			})
		})
	}
}

func TestDo_ReportsExpiryDuringFunction(t *testing.T) {
	locktest.RunMainKinds(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		err := redlock.Do(t.Context(), newLock(cl.Client().Client), func(ctx context.Context) error {
			stopMajority(cl)
			<-ctx.Done()
			return nil
		})
		locktest.WantErr(t, err, redlock.ErrLeaseLost, locktest.Not(redlock.ErrNotReleased))
	})
}

func TestDo_ReportsLossThatReleaseFinds(t *testing.T) {
	locktest.RunMainKinds(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		cl.Options = locktest.Unguarded
		err := redlock.Do(t.Context(), newLock(cl.Client().Client), func(context.Context) error {
			for _, n := range cl.Nodes {
				n.Wipe()
			}
			return io.EOF
		})
		locktest.WantErr(t, err, redlock.ErrLeaseLost)
		locktest.WantErr(t, err, io.EOF)
	})
}

func TestDo_LossNeverMatchesCanceled(t *testing.T) {
	locktest.RunMainKinds(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		c := cl.Client()
		for _, lastStep := range []func(context.Context, *redlock.Lease) error{
			func(ctx context.Context, l *redlock.Lease) error { return l.Verify(ctx) },
			func(ctx context.Context, l *redlock.Lease) error { return l.Extend(ctx, ttl) },
			func(ctx context.Context, _ *redlock.Lease) error {
				return redlock.Do(ctx, c.Mutex("inner"), locktest.Noop)
			},
		} {
			err := redlock.Do(t.Context(), newLock(c.Client, redlock.WithMaxHold(time.Second)), func(ctx context.Context) error {
				lease, _ := redlock.FromContext(ctx)
				<-ctx.Done()
				return lastStep(ctx, lease)
			})
			locktest.WantErr(t, err, redlock.ErrLeaseLost, locktest.Not(context.Canceled))
		}
	})
}
