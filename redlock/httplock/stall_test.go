package httplock_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/redlock/httplock"
)

// refusalsDuring sends 65 requests in the first 1.3 s of a stall of all masters. It returns how long each refusal took.
func refusalsDuring(t *testing.T, masters int, stall time.Duration) (refusals []time.Duration) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Hour) // for the goroutines of go-redis and the servers
		silent, servers := slog.New(slog.DiscardHandler), make([]redistest.SlowServer, masters)
		var nodes []*redis.Client
		for i := range servers {
			nodes = append(nodes, redis.NewClient(&redis.Options{Addr: fmt.Sprint("127.0.0.1:", 1+i), Dialer: servers[i].Dial}))
			t.Cleanup(func() { _ = nodes[i].Close() })
		}
		client, err := redlock.New(nodes, redlock.WithRestartGuard(false), redlock.WithLogger(silent))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		lock := func(r *http.Request) redlock.Locker { return client.Mutex(r.URL.Path) }
		handler := httplock.Middleware(lock, httplock.WithLogger(silent))(http.NotFoundHandler())
		var mu sync.Mutex
		offer := func() {
			var requests sync.WaitGroup
			for i := range 65 {
				requests.Go(func() {
					response, began := httptest.NewRecorder(), time.Now()
					handler.ServeHTTP(response, httptest.NewRequest(http.MethodPost, fmt.Sprint("/", i), http.NoBody))
					mu.Lock()
					defer mu.Unlock()
					if response.Code != http.StatusNotFound {
						refusals = append(refusals, time.Since(began))
					}
				})
				time.Sleep(20*time.Millisecond + time.Microsecond) // so that no request coincides with a timeout
			}
			requests.Wait()
		}
		offer()
		for i := range servers {
			servers[i].Stall(stall)
		}
		offer()
	})
	return refusals
}

// Most of these requests first fail with a login that began for an earlier one.
func TestMiddleware_RequestsOutlastStall(t *testing.T) {
	for _, masters := range []int{1, 3, 5} {
		if refused := len(refusalsDuring(t, masters, 1300*time.Millisecond)); refused > 3 {
			t.Errorf("%d masters: %d requests were refused", masters, refused)
		}
	}
}

func TestMiddleware_RefusesRequestsDuringHang(t *testing.T) {
	refusals := refusalsDuring(t, 3, time.Minute)
	if len(refusals) != 65 || slices.Max(refusals) > 2500*time.Millisecond {
		t.Errorf("%d requests were refused, after %v", len(refusals), refusals)
	}
}
