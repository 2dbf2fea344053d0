package redlock_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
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

func TestDo_MarksWorkThatIsDone(t *testing.T) {
	tryDo := func(ctx context.Context, l redlock.Locker, fn func(context.Context) error) error {
		_, err := redlock.TryDo(ctx, l, fn)
		return err
	}
	for name, run := range map[string]runner{"Do": redlock.Do, "TryDo": tryDo, "Lead": redlock.Lead} {
		for _, returned := range []error{nil, io.EOF} {
			t.Run(name, func(t *testing.T) {
				locktest.RunMainKinds(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
					err := run(t.Context(), newLock(cl.Client().Client), func(context.Context) error {
						stopMajority(cl)
						return returned
					})
					locktest.WantErr(t, err, redlock.ErrNoQuorum)
					done := returned == nil
					if errors.Is(err, redlock.ErrNotReleased) != done || strings.Contains(err.Error(), "succeeded") != done {
						t.Errorf("the function returned %v: %v", returned, err)
					}
				})
			})
		}
	}
}

func TestDo_MarksNothingElseAsDone(t *testing.T) {
	for name, do := range map[string]func(ctx context.Context, cl *locktest.Cluster, c *redlock.Client) error{
		"an outage before the function": func(ctx context.Context, cl *locktest.Cluster, c *redlock.Client) error {
			stopMajority(cl)
			return redlock.Do(ctx, c.Mutex("a", redlock.WithWait(time.Second)), locktest.Noop)
		},
		"a lost lease": func(ctx context.Context, cl *locktest.Cluster, c *redlock.Client) error {
			return redlock.Do(ctx, c.Mutex("a"), func(ctx context.Context) error {
				stopMajority(cl)
				<-ctx.Done()
				return nil
			})
		},
		"a function that ends with the error of another lock": func(ctx context.Context, cl *locktest.Cluster, c *redlock.Client) error {
			return redlock.Do(ctx, c.Mutex("outer"), func(ctx context.Context) error {
				return redlock.Do(ctx, c.Mutex("inner"), func(context.Context) error {
					stopMajority(cl)
					return nil
				})
			})
		},
		"a context that another lock has canceled": func(ctx context.Context, _ *locktest.Cluster, c *redlock.Client) error {
			ctx, cancel := context.WithCancelCause(ctx)
			cancel(redlock.ErrNotReleased)
			_, err := c.Mutex("a").Acquire(ctx)
			return err
		},
		"a release without a function": func(ctx context.Context, cl *locktest.Cluster, c *redlock.Client) error {
			lease, _ := c.Mutex("a").Acquire(ctx)
			stopMajority(cl)
			return lease.Release(ctx)
		},
	} {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				if err := do(t.Context(), cl, cl.Client().Client); err == nil || errors.Is(err, redlock.ErrNotReleased) {
					t.Error(err)
				}
			})
		})
	}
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
