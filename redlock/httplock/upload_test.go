package httplock_test

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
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
