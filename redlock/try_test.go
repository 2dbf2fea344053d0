package redlock_test

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/redlock/httplock"
)

// latency delays every call by d.
func latency(d time.Duration) meddler { return func(*node.Op) fault { return fault{delay: d} } }

// Each caller is nearest to another healthy master, so their first attempts split the vote.
func TestTry_SplitVoteHasWinner(t *testing.T) {
	locks := map[string]func(c *peer) redlock.Locker{
		"mutex":      func(c *peer) redlock.Locker { return c.Mutex("a") },
		"fair mutex": func(c *peer) redlock.Locker { return c.Mutex("a", redlock.WithFair(true)) },
		"group":      func(c *peer) redlock.Locker { return c.Group([]string{"a", "b"}) },
		"semaphore":  func(c *peer) redlock.Locker { return c.Semaphore("a", 1) },
		"writer":     func(c *peer) redlock.Locker { return c.RWMutex("a").Writer() },
	}
	for name, lock := range locks {
		for _, tt := range []struct {
			masters, hung, callers int
			roundTrip              time.Duration
		}{{2, 0, 2, 2 * ms}, {3, 1, 2, 2 * ms}, {4, 1, 3, 2 * ms}, {5, 2, 3, 2 * ms}, {3, 1, 2, 80 * ms}, {3, 1, 50, 20 * ms}} {
			t.Run(fmt.Sprint(name, tt), func(t *testing.T) {
				bubble(t, tt.masters, func(t *testing.T, w *world) {
					healthy := tt.masters - tt.hung
					for _, n := range w.nodes[healthy:] {
						n.Freeze()
					}
					var winners atomic.Int32
					var tries sync.WaitGroup
					began := time.Now()
					for i := range tt.callers {
						c := w.client()
						c.meddle(latency(tt.roundTrip))
						c.lines[i%healthy].meddle(latency(tt.roundTrip / 2))
						tries.Go(func() {
							switch _, err := lock(c).TryAcquire(t.Context()); {
							case err == nil:
								winners.Add(1)
							case !errors.Is(err, redlock.ErrNotAcquired), errors.Is(err, redlock.ErrUndecided):
								t.Error(err)
							}
						})
					}
					tries.Wait()
					if winners.Load() != 1 || time.Since(began) > 20*limit {
						t.Errorf("%d winners after %v", winners.Load(), time.Since(began))
					}
				})
			})
		}
	}
}

// Every master is full, but only of attempts that fail.
func TestTry_SplitSemaphoreHasWinner(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		var winners atomic.Int32
		var tries sync.WaitGroup
		for i := range 6 {
			c := w.client()
			c.meddle(latency(2 * ms))
			c.lines[i%3].meddle(latency(ms))
			tries.Go(func() {
				if _, err := c.Semaphore("a", 2).TryAcquire(t.Context()); err == nil {
					winners.Add(1)
				}
			})
		}
		tries.Wait()
		if winners.Load() == 0 {
			t.Error("no caller got a permit")
		}
	})
}

func TestTry_WaitsOnceForHungMaster(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		take(t, w.nodes[0], "a", "competitor", limit+5*ms)
		w.nodes[2].Freeze()
		began := time.Now()
		if _, err := w.client().Mutex("a").TryAcquire(t.Context()); err != nil || time.Since(began) >= 2*limit {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestTry_SkipsOnlyOnEvidence(t *testing.T) {
	const free, hung = "", "hung"
	for name, tt := range map[string]struct {
		masters []string // their holders; the last one answers last
		want    error
	}{
		"holder on the slowest master":  {[]string{"x", "y", "x"}, nil},
		"holder on two masters of two":  {[]string{"x", "x"}, nil},
		"release in flight":             {[]string{"x", free, "released:x"}, nil},
		"minimum hold and hung master":  {[]string{"released:x", free, hung}, nil},
		"leftovers of two attempts":     {[]string{"x", "y", free}, redlock.ErrUndecided},
		"one refusal and a hung master": {[]string{"x", free, hung}, redlock.ErrUndecided},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, len(tt.masters), func(t *testing.T, w *world) {
				for i, holder := range tt.masters {
					if holder == hung {
						w.nodes[i].Freeze()
					} else if holder != free {
						take(t, w.nodes[i], "a", holder, ttl)
					}
				}
				c, began := w.client(), time.Now()
				c.lines[len(tt.masters)-1].meddle(latency(ms))
				ran, err := redlock.TryDo(t.Context(), c.Mutex("a"), nothing)
				if ran || !errors.Is(err, tt.want) || time.Since(began) > 3*limit {
					t.Errorf("after %v: %v, %v, want false, %v", time.Since(began), ran, err, tt.want)
				}
			})
		})
	}
}

func TestAcquire_UndecidedUnlessItSawHolder(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		take(t, w.nodes[0], "a", "x", ttl)
		take(t, w.nodes[1], "a", "x", limit)
		w.nodes[2].Freeze()
		m := w.client().Mutex("a", redlock.WithWait(time.Second))
		_, err := m.Acquire(t.Context())
		wantErr(t, err, redlock.ErrNotAcquired, redlock.ErrUndecided)
		_, err = m.Acquire(t.Context())
		wantErr(t, err, redlock.ErrUndecided)
	})
}

func TestMiddleware_UndecidedIsNoConflict(t *testing.T) {
	for competitorStays, want := range map[time.Duration]int{limit + 5*ms: http.StatusOK, ttl: http.StatusServiceUnavailable} {
		bubble(t, 3, func(t *testing.T, w *world) {
			take(t, w.nodes[0], "a", "competitor", competitorStays)
			w.nodes[2].Freeze()
			m, response := w.client().Mutex("a"), httptest.NewRecorder()
			locked := httplock.Middleware(func(*http.Request) redlock.Locker { return m }, httplock.WithLogger(slog.New(slog.DiscardHandler)))
			locked(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(response, httptest.NewRequest(http.MethodPost, "/", http.NoBody))
			if response.Code != want {
				t.Errorf("status %d, want %d", response.Code, want)
			}
		})
	}
}

// Every master is full, but never twice of the same holder.
func TestTry_ChangingCompetitorsAreNoEvidence(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c, competitor := w.client(), 0
		c.meddle(only(node.Acquire, func(*node.Op) fault {
			competitor++
			return fault{vote: &node.Vote{Verdict: node.Refused, Reason: node.Held, Shared: true, Holder: fmt.Sprint(competitor)}}
		}))
		_, err := c.Semaphore("a", 2).TryAcquire(t.Context())
		wantErr(t, err, redlock.ErrUndecided)
	})
}

func TestTry_LosersDoNotProlongEachOther(t *testing.T) {
	bubble(t, 5, func(t *testing.T, w *world) {
		for _, n := range w.nodes[2:] {
			take(t, n, "a", "holder", ttl)
		}
		c, competitor := w.client(), 0
		c.lines[4].meddle(cut)
		c.lines[0].meddle(only(node.Acquire, func(*node.Op) fault {
			competitor++
			return fault{vote: &node.Vote{Verdict: node.Refused, Reason: node.Held, Holder: fmt.Sprint(competitor)}}
		}))
		c.lines[1].meddle(latency(20 * ms))
		if d := took(func() { _, _ = c.Mutex("a").TryAcquire(t.Context()) }); d > 3*limit {
			t.Errorf("a try that could not win took %v", d)
		}
	})
}
