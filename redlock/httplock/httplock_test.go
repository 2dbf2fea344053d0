package httplock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/testsupport/fencingtest"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/redlock/httplock"
	"github.com/redquorum/locks/testing/fakelock"
)

// serve sends POST /orders/{id} through the middleware to handler. The id "free" takes no lock.
func serve(
	ctx context.Context, f *fakelock.Fake, id string, handler http.HandlerFunc, opts ...httplock.Option,
) *httptest.ResponseRecorder {
	locked := httplock.Middleware(func(r *http.Request) redlock.Locker {
		if r.PathValue("id") == "free" {
			return nil
		}
		return f.Client().Mutex("order:"+r.PathValue("id"), redlock.WithWait(time.Minute))
	}, opts...)
	mux := http.NewServeMux()
	mux.Handle("POST /orders/{id}", locked(handler))
	w := httptest.NewRecorder()
	mux.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPost, "/orders/"+id, http.NoBody))
	return w
}

func created(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusCreated) }

func TestMiddleware_ServesUnderLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fakelock.New(t)
		w := serve(t.Context(), f, "7", func(w http.ResponseWriter, r *http.Request) {
			for _, o := range []httplock.Option{httplock.WithWaiting(), httplock.WithWait(time.Millisecond)} {
				if nested := serve(r.Context(), f, "7", created, o); nested.Code != http.StatusInternalServerError {
					t.Errorf("under the same lock: %d", nested.Code)
				}
			}
			lease, ok := redlock.FromContext(r.Context())
			if !ok || lease.Name() != "order:7" || !lease.AutoExtending() {
				t.Errorf("the handler's lease: %v, %t", lease, ok)
			}
			if again := serve(t.Context(), f, "7", created); again.Code != http.StatusConflict || again.Header().Get("Retry-After") == "" {
				t.Errorf("a second request: %d %v", again.Code, again.Header())
			}
			if again := serve(t.Context(), f, "7", created, httplock.WithStatus(http.StatusLocked)); again.Code != http.StatusLocked {
				t.Errorf("a second request: %d, want 423", again.Code)
			}
			if other := serve(t.Context(), f, "8", created); other.Code != http.StatusCreated {
				t.Errorf("a request for another order: %d", other.Code)
			}
			created(w, r)
		})
		if w.Code != http.StatusCreated {
			t.Errorf("status %d", w.Code)
		}
		if w := serve(t.Context(), f, "7", created); w.Code != http.StatusCreated {
			t.Errorf("status %d after the lock was released", w.Code)
		}
	})
}

func TestMiddleware_NilLockerSkipsLocking(t *testing.T) {
	f := fakelock.New(t)
	if w := serve(t.Context(), f, "free", created); w.Code != http.StatusCreated || len(f.Calls()) > 0 {
		t.Errorf("status %d, calls %v", w.Code, f.Calls())
	}
}

func TestWithWaiting_WaitsForLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fakelock.New(t)
		f.Hold("order:7")
		time.AfterFunc(10*time.Second, func() { f.Free("order:7") })
		if w := serve(t.Context(), f, "7", created, httplock.WithWaiting()); w.Code != http.StatusCreated {
			t.Errorf("status %d", w.Code)
		}
		f.Hold("order:7")
		if w := serve(t.Context(), f, "7", created, httplock.WithWaiting()); w.Code != http.StatusConflict {
			t.Errorf("status %d when the wait has expired", w.Code)
		}
	})
}

// A response can reach the client before the lock is released, so its next request must wait briefly.
func TestWithWait_BoundsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fakelock.New(t)
		for _, test := range []struct {
			freed  time.Duration // after the request arrives
			opts   []httplock.Option
			status int
			took   time.Duration
		}{
			{50 * time.Millisecond, nil, http.StatusCreated, 50 * time.Millisecond},
			{time.Second, nil, http.StatusConflict, 100 * time.Millisecond},
			{50 * time.Millisecond, []httplock.Option{httplock.WithWait(0)}, http.StatusConflict, 0},
			{time.Second, []httplock.Option{httplock.WithWait(2 * time.Second)}, http.StatusCreated, time.Second},
		} {
			f.Hold("order:7")
			time.AfterFunc(test.freed, func() { f.Free("order:7") })
			f.ClearCalls()
			start := time.Now()
			w := serve(t.Context(), f, "7", created, test.opts...)
			if took := time.Since(start).Round(10 * time.Millisecond); w.Code != test.status || took != test.took {
				t.Errorf("freed after %v: status %d after %v, want %d after %v", test.freed, w.Code, took, test.status, test.took)
			}
			if calls := f.Calls(); w.Code == http.StatusConflict && len(calls) != 1 {
				t.Errorf("a refused request counts as %v", calls)
			}
			time.Sleep(2 * test.freed)
		}
	})
}

// The wait limit applies to contention, not to round trips.
func TestMiddleware_ToleratesHighLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fakelock.New(t)
		for i := range 3 {
			f.Node(i).Delay(150 * time.Millisecond)
		}
		if w := serve(t.Context(), f, "7", created); w.Code != http.StatusCreated {
			t.Errorf("status %d", w.Code)
		}
		f.Hold("order:7")
		if w := serve(t.Context(), f, "7", created); w.Code != http.StatusConflict {
			t.Errorf("status %d of a lock that is held", w.Code)
		}
	})
}

func TestMiddleware_ClientClosedWhileWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fakelock.New(t)
		f.Hold("order:7")
		time.AfterFunc(time.Second, func() { _ = f.Client().Close() })
		if w := serve(t.Context(), f, "7", created, httplock.WithWaiting()); w.Code != http.StatusServiceUnavailable {
			t.Errorf("status %d", w.Code)
		}
	})
}

func TestMiddleware_NoQuorum(t *testing.T) {
	f := fakelock.New(t)
	var log strings.Builder
	logged := httplock.WithLogger(slog.New(slog.NewTextHandler(&log, nil)))
	wantLogged := func(want string) {
		t.Helper()
		if got := log.String(); strings.Count(got, "\n") != strings.Count(want, "\n")+1 || !strings.Contains(got, want) {
			t.Errorf("logged %q, want %q", got, want)
		}
		log.Reset()
	}
	f.Node(0).Stop()
	f.Node(1).Stop()
	never := func(http.ResponseWriter, *http.Request) { t.Error("served") }
	if w := serve(t.Context(), f, "7", never, logged); w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") == "" {
		t.Errorf("status %d %v", w.Code, w.Header())
	}
	wantLogged(`level=WARN msg="httplock: a request was not served" method=POST path=/orders/7 status=503 error="redlock: acquire`)
	serve(t.Context(), f, "7", never, logged, httplock.WithStatus(http.StatusServiceUnavailable)) // only affects contention
	wantLogged("status=503")
	gone, leave := context.WithCancel(t.Context())
	leave()
	serve(gone, f, "7", never, logged)
	if log.Len() > 0 {
		t.Errorf("logged for a disconnected client: %s", log.String())
	}
	_ = f.Client().Close()
	if w := serve(t.Context(), f, "7", never); w.Code != http.StatusServiceUnavailable {
		t.Errorf("status %d of a client that is closed", w.Code)
	}
}

func TestMiddleware_GuardErrorIsNoConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		guard := fencingtest.GuardFunc(func(context.Context, string, fencing.Token) error { return redlock.ErrNotAcquired })
		m := fakelock.New(t).Client().Mutex("a", redlock.WithFence(guard))
		locked := httplock.Middleware(func(*http.Request) redlock.Locker { return m },
			httplock.WithLogger(slog.New(slog.DiscardHandler)))
		w := httptest.NewRecorder()
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", http.NoBody)
		locked(http.HandlerFunc(created)).ServeHTTP(w, r)
		if w.Code != http.StatusServiceUnavailable {
			t.Errorf("status %d, want 503", w.Code)
		}
	})
}

// A client's mistake is reported in the response, and a programming error in the log.
func TestMiddleware_InvalidLock(t *testing.T) {
	f := fakelock.New(t)
	var none *redlock.Client
	var mutex *redlock.Mutex
	var group *redlock.Group
	var semaphore *redlock.Semaphore
	for _, test := range []struct {
		lock   redlock.Locker
		status int
		logged string // "": nothing
	}{
		{f.Client().Mutex(httplock.Name("order:", "")), http.StatusInternalServerError, "see httplock.Name"},
		{f.Client().Group([]string{"a", httplock.Name("", "b")}), http.StatusInternalServerError, "see httplock.Name"},
		{f.Client().Mutex(httplock.Name("order:", strings.Repeat("7", 600))), http.StatusBadRequest, ""},
		{f.Client().Mutex("a", redlock.WithTTL(-1)), http.StatusInternalServerError, "WithTTL(-1ns)"},
		{mutex, http.StatusInternalServerError, "a nil *redlock.Mutex"},
		{group, http.StatusInternalServerError, "a nil *redlock.Group"},
		{semaphore, http.StatusInternalServerError, "a nil *redlock.Semaphore"},
		{new(redlock.Mutex), http.StatusInternalServerError, "not made by a client"},
		{none.Mutex("a"), http.StatusInternalServerError, "not made by Open"},
	} {
		for _, waiting := range []httplock.Option{httplock.WithWait(0), httplock.WithWaiting()} {
			var log strings.Builder
			locked := httplock.Middleware(func(*http.Request) redlock.Locker { return test.lock }, waiting,
				httplock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
			w := httptest.NewRecorder()
			locked(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("served") })).
				ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody))
			if w.Code != test.status || w.Header().Get("Retry-After") != "" {
				t.Errorf("status %d %v, want %d", w.Code, w.Header(), test.status)
			}
			if !strings.Contains(log.String(), test.logged) || (log.Len() > 0) != (test.logged != "") {
				t.Errorf("logged %q, want %q", log.String(), test.logged)
			}
		}
	}
}

func TestMiddleware_RefusalsHideInternals(t *testing.T) {
	f := fakelock.New(t)
	f.Hold("order:7")
	responses := []*httptest.ResponseRecorder{
		serve(t.Context(), f, "7", created, httplock.WithWait(0)),
		serve(t.Context(), f, strings.Repeat("7", 600), created),
	}
	_ = f.Client().Close()
	responses = append(responses, serve(t.Context(), f, "7", created))
	for i, status := range []int{http.StatusConflict, http.StatusBadRequest, http.StatusServiceUnavailable} {
		text := responses[i].Body.String()
		if responses[i].Code != status || !strings.HasSuffix(text, ".\n") ||
			regexp.MustCompile("(?i)lock|order:|master|acquire").MatchString(text) {
			t.Errorf("%d %q, want %d and a sentence without technical terms", responses[i].Code, text, status)
		}
	}
}

func TestWithRefusal_WritesResponse(t *testing.T) {
	f := fakelock.New(t)
	f.Hold("order:7")
	w := serve(t.Context(), f, "7", created, httplock.WithWait(0), httplock.WithStatus(http.StatusLocked),
		httplock.WithRefusal(func(w http.ResponseWriter, r *http.Request, status int, err error) {
			if !errors.Is(err, redlock.ErrNotAcquired) {
				t.Error(err)
			}
			w.WriteHeader(status)
			_, _ = fmt.Fprintf(w, `{"path":%q}`, r.URL.Path)
		}))
	if w.Code != http.StatusLocked || w.Body.String() != `{"path":"/orders/7"}` || w.Header().Get("Retry-After") == "" {
		t.Errorf("%d %q %v", w.Code, w.Body, w.Header())
	}
}

func TestMiddleware_CancelsOnLeaseLoss(t *testing.T) {
	f := fakelock.New(t)
	w := serve(t.Context(), f, "7", func(w http.ResponseWriter, r *http.Request) {
		f.Lose("order:7")
		<-r.Context().Done()
		if !errors.Is(context.Cause(r.Context()), redlock.ErrLeaseLost) {
			t.Error(context.Cause(r.Context()))
		}
		http.Error(w, "the lock is lost", http.StatusInternalServerError)
	})
	if w.Code != http.StatusInternalServerError || w.Body.String() != "the lock is lost\n" {
		t.Errorf("%d %q", w.Code, w.Body)
	}
}

func TestMiddleware_ReleasesOnPanic(t *testing.T) {
	f := fakelock.New(t)
	func() {
		defer func() {
			if p := recover(); p != http.ErrAbortHandler { //nolint:errorlint // identity is intended
				t.Errorf("recovered %v", p)
			}
		}()
		serve(t.Context(), f, "7", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	}()
	if w := serve(t.Context(), f, "7", created); w.Code != http.StatusCreated {
		t.Errorf("status %d", w.Code)
	}
}

func TestMiddleware_NestedWithoutWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fakelock.New(t)
		serve(t.Context(), f, "7", func(_ http.ResponseWriter, r *http.Request) {
			if w := serve(r.Context(), f, "7", created, httplock.WithWait(0)); w.Code != http.StatusInternalServerError {
				t.Errorf("status %d, want 500", w.Code)
			}
			ran, err := redlock.TryDo(r.Context(), f.Client().Mutex("order:7"), func(context.Context) error { return nil })
			if ran || err != nil {
				t.Errorf("nested TryDo = %t, %v, want false, nil", ran, err)
			}
		})
	})
}

func TestMiddleware_DistantMastersAreNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fakelock.New(t)
		for i := range 3 {
			f.Node(i).Delay(120 * time.Millisecond)
		}
		waiting := map[int64]bool{}
		detach := f.Client().Observe(func(_ context.Context, e redlock.Event) {
			switch e := e.(type) {
			case redlock.WaitEvent:
				waiting[e.ID] = true
			case redlock.AcquireEvent:
				delete(waiting, e.ID)
				if errors.Is(e.Err, redlock.ErrNoQuorum) || e.Name == "order:alone" && e.Err != nil {
					t.Errorf("false event: %v", e.Err)
				}
			}
		})
		for _, id := range []string{"alone", "7", "7"} {
			go serve(t.Context(), f, id, created)
		}
		time.Sleep(time.Minute)
		detach()
		if len(waiting) > 0 {
			t.Errorf("%d waits have no AcquireEvent", len(waiting))
		}
	})
}

// A request that has waited in vain gets its answer at once. A last try would compete with all the others.
func TestMiddleware_RefusesFloodPromptly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 120 * time.Millisecond
		f := fakelock.New(t)
		f.Hold("order:7")
		for i := range 3 {
			f.Node(i).Delay(roundTrip)
		}
		var requests sync.WaitGroup
		for i := range 50 {
			requests.Go(func() {
				began := time.Now()
				code := serve(t.Context(), f, "7", created).Code
				if took := time.Since(began); code != http.StatusConflict || i > 2 && took > roundTrip+100*time.Millisecond {
					t.Errorf("status %d after %v", code, took)
				}
			})
			time.Sleep(10 * time.Millisecond)
		}
		requests.Wait()
		if calls := len(f.Calls()); calls > 50+3 { // the first few have had no result to share
			t.Errorf("%d calls", calls)
		}
	})
}

func TestMiddleware_RefusesAfterOneTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 500 * time.Millisecond
		var events locktest.Recorder
		fake := fakelock.New(t, fakelock.WithClientOptions(redlock.WithNodeTimeout(timeout), redlock.WithObserver(events.Observe)))
		fake.Node(0).Drop()
		fake.Node(1).Drop()
		lock := func(*http.Request) redlock.Locker { return fake.Client().Mutex("a") }
		handler := httplock.Middleware(lock, httplock.WithLogger(slog.New(slog.DiscardHandler)))(http.NotFoundHandler())
		response := httptest.NewRecorder()
		locktest.WantElapsed(t, timeout, func() {
			handler.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", http.NoBody))
		})
		failures := locktest.FilterEvents[redlock.AcquireEvent](events.Since(0))
		if response.Code != http.StatusServiceUnavailable || len(failures) != 1 {
			t.Errorf("status %d, events %v", response.Code, failures)
		}
	})
}

func TestMiddleware_UndecidedIsNoConflict(t *testing.T) {
	for competitorStays, want := range map[time.Duration]int{
		locktest.NodeTimeout + 5*time.Millisecond: http.StatusOK, 10 * time.Second: http.StatusServiceUnavailable,
	} {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			locktest.SetLock(t, cl.Nodes[0], "a", "competitor", competitorStays)
			cl.Nodes[2].Freeze()
			m, response := cl.Client().Mutex("a"), httptest.NewRecorder()
			locked := httplock.Middleware(func(*http.Request) redlock.Locker { return m },
				httplock.WithLogger(slog.New(slog.DiscardHandler)))
			locked(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(response,
				httptest.NewRequest(http.MethodPost, "/", http.NoBody))
			if response.Code != want {
				t.Errorf("status %d, want %d", response.Code, want)
			}
		})
	}
}

func TestMiddleware_ReportsExpiryBeforeTimer(t *testing.T) {
	const ttl = time.Minute
	for kind, newLock := range locktest.AllKinds() {
		for check, isCanceled := range locktest.ContextChecks {
			t.Run(kind+"/"+check, func(t *testing.T) {
				locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
					clock, ran, w := new(locktest.FakeClock), false, httptest.NewRecorder()
					lock := newLock(cl.ClientWithClock(clock).Client, redlock.WithTTL(ttl))
					locked := httplock.Middleware(func(*http.Request) redlock.Locker { return lock },
						httplock.WithLogger(slog.New(slog.DiscardHandler)))
					locked(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
						ran = true
						locktest.WantCanceledAfter(r.Context(), t, clock, locktest.Validity(ttl), isCanceled)
					})).ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/", http.NoBody))
					if !ran || w.Code != http.StatusServiceUnavailable {
						t.Errorf("the handler ran: %t; status %d, want 503", ran, w.Code)
					}
				})
			})
		}
	}
}
