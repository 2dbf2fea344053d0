package redlock_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/redlock"
)

// What a function returns while it leads may be about other locks: Lead takes none of it for a loss of its own.
func TestLeadReturnsWhatItsFunctionReturnsWhileItLeads(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		m := w.client().Mutex("a")
		for _, want := range []error{nil, errBody, redlock.ErrLeaseLost, redlock.ErrWaitExpired} {
			runs := 0
			err := redlock.Lead(t.Context(), m, func(context.Context) error {
				runs++
				if runs > 1 {
					return errors.New("it runs again")
				}
				time.Sleep(5 * ttl)
				return want
			})
			if err != want { //nolint:errorlint // unchanged
				t.Errorf("Lead returned %v, the function %v", err, want)
			}
			w.wantFree()
		}
	})
}

func TestLeadStandsAgainWhenTheLockIsLost(t *testing.T) {
	tests := map[string]struct {
		opts []redlock.Option
		lose func(w *world)
	}{
		"majority wiped": {nil, func(w *world) { wipe(w.majority()) }},
		"outage": {nil, func(w *world) {
			w.nodes[0].Stop()
			w.nodes[1].Freeze()
			time.AfterFunc(2*time.Minute, func() { w.nodes[0].Start(); w.nodes[1].Thaw() })
		}},
		"max hold":     {[]redlock.Option{redlock.WithMaxHold(time.Second)}, func(*world) {}},
		"no extension": {[]redlock.Option{redlock.WithAutoExtend(false)}, func(*world) {}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, w *world) {
				w.guard = unguarded
				runs, running := 0, false
				err := redlock.Lead(t.Context(), w.client().Mutex("a", test.opts...), func(ctx context.Context) error {
					if running {
						t.Error("it runs twice at a time")
					}
					running = true
					defer func() { running = false }()
					runs++
					if runs == 4 {
						return errBody
					}
					test.lose(w)
					<-ctx.Done()
					wantErr(t, context.Cause(ctx), redlock.ErrLeaseLost)
					time.Sleep(time.Minute) // it takes its time to end
					return errors.New("what comes of a loss")
				})
				wantErr(t, err, errBody, redlock.ErrLeaseLost)
				if runs != 4 {
					t.Errorf("it led %d times", runs)
				}
				w.wantFree()
			})
		})
	}
}

// The function notices by other means that somebody else leads, before its lease does.
func TestLeadStandsAgainWhenTheReleaseTellsOfTheLoss(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.guard = unguarded
		runs := 0
		err := redlock.Lead(t.Context(), w.client().Mutex("a"), func(context.Context) error {
			runs++
			if runs == 1 {
				wipe(w.majority())
				return fencing.ErrStale
			}
			return nil
		})
		wantErr(t, err, nil)
		if runs != 2 {
			t.Errorf("it led %d times", runs)
		}
	})
}

// Limits of the locker end a wait, and not the candidacy. There are pauses in between, which grow in an outage only: a lock that
// is free must not wait for its next leader.
func TestLeadStandsAgainWhenTheLockersOwnLimitEndsTheWait(t *testing.T) {
	limits := map[string]redlock.Option{
		"wait":     redlock.WithWait(50 * ms),
		"attempts": redlock.WithRetry(redlock.RetryPolicy{Attempts: 1}),
	}
	tests := map[string]struct {
		begin       func(t *testing.T, w *world) (end func())
		least, most int           // attempts in a minute
		soon        time.Duration // it leads, once it can
	}{
		"held": {func(t *testing.T, w *world) func() {
			held := acquire(t, w.client().Mutex("a", redlock.WithAutoExtend(true)))
			return func() { release(t, held) }
		}, 150, 1000, 400 * ms},
		"outage": {func(_ *testing.T, w *world) func() {
			w.nodes[0].Stop()
			w.nodes[1].Stop()
			return func() { w.nodes[0].Start(); w.nodes[1].Start() }
		}, 10, 40, 6 * time.Second},
	}
	for limit, opt := range limits {
		for name, test := range tests {
			t.Run(limit+" "+name, func(t *testing.T) {
				bubble(t, 3, func(t *testing.T, w *world) {
					w.guard = unguarded
					c := w.client()
					end := test.begin(t, w)
					time.AfterFunc(time.Minute, func() {
						if n := len(c.lines[2].sent(node.Acquire)); n < test.least || n > test.most {
							t.Errorf("%d attempts in a minute, want %d to %d", n, test.least, test.most)
						}
						end()
					})
					d := took(func() {
						wantErr(t, redlock.Lead(t.Context(), c.Mutex("a", opt), nothing), nil)
					})
					if d < time.Minute || d > time.Minute+test.soon {
						t.Errorf("it leads after %v", d)
					}
				})
			})
		}
	}
}

func TestLeadEndsWithItsContext(t *testing.T) {
	held := func(t *testing.T, w *world) { acquire(t, w.client().Mutex("a", redlock.WithAutoExtend(true))) }
	tests := map[string]struct {
		prepare func(t *testing.T, w *world)
		opt     redlock.Option
		want    error
	}{
		"leading": {func(*testing.T, *world) {}, nil, errBody},
		"waiting": {held, nil, context.Canceled},
		"pausing": {held, redlock.WithRetry(redlock.RetryPolicy{Attempts: 1}), context.Canceled},
		"losing":  {func(*testing.T, *world) {}, redlock.WithMaxHold(time.Minute), context.Canceled},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, w *world) {
				test.prepare(t, w)
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(time.Minute, cancel)
				wantTook(t, time.Minute, func() {
					wantErr(t, redlock.Lead(ctx, w.client().Mutex("a", test.opt), func(ctx context.Context) error {
						<-ctx.Done()
						return errBody
					}), test.want)
				})
			})
		})
	}
}

// The context may have ended because another lock was lost: that is no loss after which Lead could stand again.
func TestLeadEndsWithTheLeaseItRunsUnder(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		acquire(t, w.client().Mutex("inner", redlock.WithAutoExtend(true)))
		c := w.client()
		wantTook(t, time.Minute, func() {
			_ = redlock.Do(t.Context(), c.Mutex("outer", redlock.WithMaxHold(time.Minute)), func(ctx context.Context) error {
				err := redlock.Lead(ctx, c.Mutex("inner"), nothing)
				wantErr(t, err, context.Canceled)
				wantErr(t, err, redlock.ErrLeaseLost)
				return err
			})
		})
	})
}

func TestLeadReturnsErrorsThatNoRetryCanHelp(t *testing.T) {
	tests := map[string]struct {
		name string
		opt  redlock.Option
		want error
		harm func(c *peer)
	}{
		"invalid":        {"", nil, redlock.ErrInvalid, func(*peer) {}},
		"closed":         {"a", nil, redlock.ErrClosed, func(c *peer) { _ = c.Close() }},
		"wrong password": {"a", redlock.WithWait(time.Hour), redlock.ErrNoQuorum, func(c *peer) { c.meddle(answer(node.Failed(errLost, true))) }},
		"refused token":  {"a", redlock.WithFence(refusal{}), redlock.ErrNotFenced, func(*peer) {}},
		"its own lock":   {"outer", nil, redlock.ErrWouldDeadlock, func(*peer) {}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, w *world) {
				c := w.client()
				err := redlock.Do(t.Context(), w.client().Mutex("outer"), func(ctx context.Context) error {
					test.harm(c)
					return redlock.Lead(ctx, c.Mutex(test.name, test.opt), func(context.Context) error {
						t.Error("it leads")
						return nil
					})
				})
				wantErr(t, err, test.want)
			})
		})
	}
}

// refusal is a guard that refuses everybody.
type refusal struct{}

func (refusal) Check(context.Context, string, fencing.Token) error { return fencing.ErrStale }

func TestClosingTheClientEndsLead(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		leader, next := w.client(), w.client()
		ended := make(chan error, 2)
		for _, c := range []*peer{leader, next} {
			go func() {
				ended <- redlock.Lead(t.Context(), c.Mutex("a"), func(ctx context.Context) error {
					<-ctx.Done()
					return context.Cause(ctx)
				})
			}()
			synctest.Wait()
		}
		for _, c := range []*peer{next, leader} {
			wantErr(t, c.Close(), nil)
			wantErr(t, <-ended, redlock.ErrClosed)
		}
		w.wantFree()
	})
}

func TestLeadReleasesWhenItsFunctionPanics(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		defer func() {
			if r := recover(); r != "value" {
				t.Errorf("recovered %v", r)
			}
			w.wantFree()
		}()
		_ = redlock.Lead(t.Context(), w.client().Mutex("a"), func(context.Context) error { panic("value") })
	})
}

func TestLead_RetriesUnknownErrors(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		back := time.Now().Add(time.Minute)
		locker := hookedLocker{w.client().Mutex("a"), func(l *redlock.Lease) error {
			if time.Now().After(back) {
				return nil
			}
			release(t, l)
			return errLost
		}}
		wantErr(t, redlock.Lead(t.Context(), locker, nothing), nil)
	})
}
