package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

func TestVerify_FailsIfLeaseEndsMeanwhile(t *testing.T) {
	tests := map[string]struct {
		end  func(c *locktest.Client)
		want error
	}{
		"maximum hold reached": {func(*locktest.Client) { time.Sleep(locktest.NodeTimeout) }, redlock.ErrLeaseLost},
		"by Shutdown": {func(c *locktest.Client) {
			ctx, cancel := context.WithCancel(context.Background())
			cancel()
			_ = c.Shutdown(ctx)
		}, redlock.ErrClosed},
	}
	for how, test := range tests {
		for _, answers := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, the nodes answer: %t", how, answers), func(t *testing.T) {
				locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
					c := cl.Client()
					l := locktest.Acquire(t, c.Mutex("a", redlock.WithMaxHold(locktest.NodeTimeout/2)))
					for _, n := range cl.Nodes {
						n.Delay(locktest.NodeTimeout * 3 / 4)
					}
					if !answers {
						c.Inject(locktest.Only(node.Verify, locktest.DropReply))
					}
					got := make(chan error, 1)
					go func() { got <- l.Verify(t.Context()) }()
					synctest.Wait()
					test.end(c)
					locktest.WantErr(t, <-got, test.want)
				})
			})
		}
	}
}

func TestVerify_ReflectsNodeState(t *testing.T) {
	tests := map[string]struct {
		do   func(t *testing.T, cl *locktest.Cluster, l *redlock.Lease)
		want error
	}{
		"held": {func(*testing.T, *locktest.Cluster, *redlock.Lease) {}, nil},
		"lost on a minority": {
			func(t *testing.T, cl *locktest.Cluster, l *redlock.Lease) { locktest.DeleteLocks(t, cl.Minority(), l) },
			nil,
		},
		"lost on a majority": {
			func(t *testing.T, cl *locktest.Cluster, l *redlock.Lease) { locktest.DeleteLocks(t, cl.Majority(), l) },
			redlock.ErrLeaseLost,
		},
		"one lost, one down": {func(t *testing.T, cl *locktest.Cluster, l *redlock.Lease) {
			locktest.DeleteLock(t, cl.Nodes[0], l)
			cl.Nodes[1].Stop()
		}, redlock.ErrNoQuorum},
		"majority down": {
			func(_ *testing.T, cl *locktest.Cluster, _ *redlock.Lease) { cl.Nodes[0].Freeze(); cl.Nodes[1].Stop() },
			redlock.ErrNoQuorum,
		},
		"run out": {func(*testing.T, *locktest.Cluster, *redlock.Lease) { time.Sleep(ttl) }, redlock.ErrLeaseLost},
		"released": {
			func(t *testing.T, _ *locktest.Cluster, l *redlock.Lease) { locktest.Release(t, l) },
			redlock.ErrReleased,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				l := locktest.Acquire(t, cl.Client().Mutex("a"))
				test.do(t, cl, l)
				before := len(cl.Locks())
				err := l.Verify(t.Context())
				locktest.WantErr(t, err, test.want)
				switch {
				case errors.Is(err, redlock.ErrLeaseLost), errors.Is(err, redlock.ErrReleased):
					locktest.WantEnded(t, l, test.want)
				default:
					if l.Validity() == 0 || l.Context().Err() != nil {
						t.Error("the lease ended without evidence of a loss")
					}
					cl.WantLocks(before)
				}
			})
		})
	}
}

func TestVerify_HonorsContext(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		l := locktest.Acquire(t, cl.Client().Mutex("a"))
		for _, n := range cl.Nodes {
			n.Freeze()
		}
		ctx, cancel := context.WithTimeout(t.Context(), locktest.NodeTimeout/2)
		defer cancel()
		locktest.WantElapsed(t, locktest.NodeTimeout/2, func() { locktest.WantErr(t, l.Verify(ctx), context.DeadlineExceeded) })
		locktest.WantHeld(t, l, locktest.Validity(ttl)-locktest.NodeTimeout/2)
	})
}
