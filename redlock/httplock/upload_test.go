package httplock_test

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/redlock/httplock"
	"github.com/redquorum/locks/testing/fakelock"
)

// onWrite is a writer that calls its function.
type onWrite func()

func (f onWrite) Write(p []byte) (int, error) {
	f()
	return len(p), nil
}

func TestUploadExample_StopsReadingAfterLoss(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		for _, want := range []int{http.StatusNoContent, http.StatusServiceUnavailable} {
			t.Run(fmt.Sprint("HTTP/2 ", http2, ", ", want), func(t *testing.T) {
				fake := fakelock.New(t, fakelock.WithClientOptions(redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(10*time.Second)))
				body, sender := io.Pipe()
				defer sender.Close()
				afterFirstPart := func() { fake.Lose("report") }
				if want == http.StatusNoContent {
					afterFirstPart = func() { sender.Close() }
				}
				lock := httplock.Middleware(func(*http.Request) redlock.Locker { return fake.Client().Mutex("report") },
					httplock.WithLogger(slog.New(slog.DiscardHandler)))
				server := httptest.NewUnstartedServer(lock(uploadTo(onWrite(afterFirstPart))))
				server.EnableHTTP2 = http2
				server.StartTLS()
				t.Cleanup(server.Close)

				go fmt.Fprint(sender, "first part")
				timeout := time.AfterFunc(30*time.Second, func() { sender.CloseWithError(errors.New("the handler is still reading")) })
				defer timeout.Stop()
				resp, err := server.Client().Post(server.URL, "text/plain", body)
				locktest.WantErr(t, err, nil)
				sender.Close()
				resp.Body.Close()
				if resp.StatusCode != want {
					t.Errorf("status %d", resp.StatusCode)
				}
			})
		}
	}
}

func TestUploadExample_WritesNothingAfterPause(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		clock, writes := new(locktest.FakeClock), 0
		report := cl.ClientWithClock(clock).Mutex("report")
		lock := httplock.Middleware(func(*http.Request) redlock.Locker { return report },
			httplock.WithLogger(slog.New(slog.DiscardHandler)))
		handler := lock(uploadTo(onWrite(func() {
			writes++
			clock.Advance(time.Minute)
		})))
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest(http.MethodPut, "/", iotest.OneByteReader(strings.NewReader("report"))))
		if writes != 1 || w.Code != http.StatusServiceUnavailable {
			t.Errorf("%d writes and status %d, want 1 and 503", writes, w.Code)
		}
	})
}
