package httplock_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/testsupport/fencingtest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/redlock/httplock"
	"github.com/redquorum/locks/testing/fakelock"
)

type tenantKey struct{}

// tenantLocker adds a value to the context after the middleware has set its wait limit.
type tenantLocker struct{ redlock.Locker }

func (l tenantLocker) Acquire(ctx context.Context) (*redlock.Lease, error) {
	return l.Locker.Acquire(context.WithValue(ctx, tenantKey{}, "acme"))
}

func TestMiddleware_FenceCheckOutlastsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		guard := fencingtest.GuardFunc(func(ctx context.Context, _ string, _ fencing.Token) error {
			time.Sleep(20 * time.Millisecond)
			if ctx.Err() != nil || ctx.Value(tenantKey{}) == nil {
				t.Errorf("the guard's context has the error %v and the tenant %v", ctx.Err(), ctx.Value(tenantKey{}))
			}
			return nil
		})
		fake := fakelock.New(t)
		fake.Hold("stock")
		time.AfterFunc(90*time.Millisecond, fake.FreeAll)
		locked := httplock.Middleware(func(*http.Request) redlock.Locker {
			return tenantLocker{fake.Client().Mutex("stock", redlock.WithFence(guard))}
		})
		w := httptest.NewRecorder()
		locked(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/", http.NoBody))
		if w.Code != http.StatusNotFound {
			t.Errorf("status %d, want that of the handler", w.Code)
		}
	})
}
