package httplock_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/redlock/httplock"
	"github.com/redquorum/locks/testing/fakelock"
)

const unavailableText = "The service is not available at the moment. Please try again later.\n"

// loseAfter returns a handler that calls work under a lock, loses the lease, and returns silently.
func loseAfter(t *testing.T, work func(http.ResponseWriter), opts ...httplock.Option) http.Handler {
	f := fakelock.New(t, fakelock.WithClientOptions(redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(10*time.Second)))
	locked := httplock.Middleware(func(*http.Request) redlock.Locker { return f.Client().Mutex("order") },
		append(opts, httplock.WithWaiting())...)
	return locked(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		work(w)
		f.Lose("order")
		<-r.Context().Done()
	}))
}

// post sends a request to h on a real server, which must log nothing, such as a superfluous WriteHeader.
func post(t *testing.T, h http.Handler) *http.Response {
	t.Helper()
	var log strings.Builder
	done := make(chan struct{}) // Close does not wait for hijacked connections
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer close(done)
		h.ServeHTTP(w, r)
	}))
	server.Config.ErrorLog = slog.NewLogLogger(slog.NewTextHandler(&log, nil), slog.LevelError)
	server.Start()
	t.Cleanup(server.Close)
	resp, err := server.Client().Post(server.URL, "", nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		resp.Body.Close()
		<-done
		if log.Len() > 0 {
			t.Errorf("the server has logged: %s", &log)
		}
	})
	return resp
}

func wantResponse(t *testing.T, resp *http.Response, status int, body string) {
	t.Helper()
	if got, err := io.ReadAll(resp.Body); resp.StatusCode != status || string(got) != body || err != nil {
		t.Errorf("%d %q, error %v; want %d %q", resp.StatusCode, got, err, status, body)
	}
}

func TestMiddleware_RespondsOnlyIfCanceledHandlerHasNot(t *testing.T) {
	type writer = http.ResponseWriter
	for name, tt := range map[string]struct {
		work   func(writer)
		status int
		body   string
	}{
		"nothing":     {func(writer) {}, 503, unavailableText},
		"early hints": {func(w writer) { w.WriteHeader(http.StatusEarlyHints) }, 503, unavailableText},
		"failed copy": {func(w writer) { _, _ = io.Copy(w, iotest.ErrReader(context.Canceled)) }, 503, unavailableText},
		"WriteHeader": {func(w writer) { w.WriteHeader(http.StatusCreated) }, 201, ""},
		"Write":       {func(w writer) { _, _ = w.Write([]byte("paid")) }, 200, "paid"},
		"empty Write": {func(w writer) { _, _ = w.Write(nil) }, 200, ""},
		"WriteString": {func(w writer) { _, _ = io.WriteString(w, "paid") }, 200, "paid"},
		"ReadFrom":    {func(w writer) { _, _ = io.CopyN(w, strings.NewReader("paid"), 4) }, 200, "paid"},
		"Flush":       {func(w writer) { _ = http.NewResponseController(w).Flush() }, 200, ""},
		"Hijack": {func(w writer) {
			if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
				_, _ = io.WriteString(conn, "HTTP/1.0 202 Accepted\r\n\r\nraw")
				conn.Close()
			}
		}, 202, "raw"},
	} {
		t.Run(name, func(t *testing.T) { wantResponse(t, post(t, loseAfter(t, tt.work)), tt.status, tt.body) })
	}
}

func TestMiddleware_StatusOfSilentHandler(t *testing.T) {
	for ending, want := range map[string]int{
		"maximum hold": 503, "outage": 503, "shutdown": 503,
		"success": 200, "own release": 200, "failed release": 200, "client gone": 200,
	} {
		synctest.Test(t, func(t *testing.T) {
			f := fakelock.New(t, fakelock.WithClientOptions(redlock.WithMaxHold(time.Minute)))
			ctx, disconnect := context.WithCancel(t.Context())
			defer disconnect()
			w := serve(ctx, f, "7", func(_ http.ResponseWriter, r *http.Request) {
				switch lease, _ := redlock.FromContext(r.Context()); ending {
				case "outage", "failed release":
					f.Node(0).Stop()
					f.Node(1).Stop()
				case "shutdown":
					go f.Client().Close()
				case "own release":
					locktest.WantErr(t, lease.Release(ctx), nil)
				case "client gone":
					disconnect()
				}
				if want != http.StatusOK {
					<-r.Context().Done()
				}
			})
			if w.Code != want {
				t.Errorf("%s: status %d, want %d", ending, w.Code, want)
			}
		})
	}
}

func TestWithRefusal_ReplacesCanceledResponse(t *testing.T) {
	h := loseAfter(t, func(w http.ResponseWriter) {
		w.Header().Set("Content-Length", "1000")
		w.Header().Set("Cache-Control", "max-age=3600")
	}, httplock.WithRefusal(func(w http.ResponseWriter, _ *http.Request, status int, err error) {
		if errors.Is(err, redlock.ErrLeaseLost) {
			w.WriteHeader(status)
		}
	}))
	resp := post(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		h.ServeHTTP(w, r)
	}))
	wantResponse(t, resp, http.StatusServiceUnavailable, "")
	if resp.Header.Get("Cache-Control") != "no-store" || resp.Header.Get("Retry-After") == "" {
		t.Errorf("header %v", resp.Header)
	}
}

func TestMiddleware_Streams(t *testing.T) {
	received, acknowledge := context.WithCancel(t.Context())
	defer acknowledge()
	resp := post(t, loseAfter(t, func(w http.ResponseWriter) {
		c, limit := http.NewResponseController(w), time.Now().Add(time.Hour)
		_, err := io.WriteString(w, "first\n")
		if err := errors.Join(err, c.EnableFullDuplex(), c.SetReadDeadline(limit), c.SetWriteDeadline(limit), c.Flush()); err != nil {
			t.Error(err)
			return
		}
		<-received.Done()
		_, _ = io.WriteString(w, "second\n")
	}))
	if line, err := bufio.NewReader(resp.Body).ReadString('\n'); line != "first\n" {
		t.Errorf("%q, error %v", line, err)
	}
	acknowledge()
	wantResponse(t, resp, http.StatusOK, "second\n")
}

func is[T any](w http.ResponseWriter) bool {
	_, ok := w.(T)
	return ok
}

func TestMiddleware_KeepsOptionalInterfaces(t *testing.T) {
	interfaces := func(w http.ResponseWriter) []bool {
		return []bool{is[http.Flusher](w), is[http.Hijacker](w), is[io.ReaderFrom](w), is[http.Pusher](w), is[io.StringWriter](w)}
	}
	var got []bool
	h := loseAfter(t, func(w http.ResponseWriter) { got = interfaces(w) })
	post(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, outer := range []http.ResponseWriter{httptest.NewRecorder(), struct{ http.ResponseWriter }{httptest.NewRecorder()}, w} {
			h.ServeHTTP(outer, r)
			if !slices.Equal(got, interfaces(outer)) {
				t.Errorf("%T: %v, want %v", outer, got, interfaces(outer))
			}
		}
	}))
}

// statusRecorder has the status 0 until the response begins.
type statusRecorder struct{ *httptest.ResponseRecorder }

func (r statusRecorder) Status() int { return r.Code }

type negroniRecorder struct{ statusRecorder }

func (r negroniRecorder) Written() bool { return r.Code != 0 }

type chiRecorder struct{ statusRecorder }

func (r chiRecorder) BytesWritten() int { return r.Body.Len() }

// negroni's logger, for example, panics unless it gets negroni's writer.
func TestMiddleware_PassesOnWriterOfFramework(t *testing.T) {
	for name, wrap := range map[string]func(statusRecorder) http.ResponseWriter{
		"negroni": func(r statusRecorder) http.ResponseWriter { return negroniRecorder{r} },
		"chi":     func(r statusRecorder) http.ResponseWriter { return chiRecorder{r} },
	} {
		for responds, body := range map[bool]string{true: "", false: unavailableText} {
			recorder := httptest.NewRecorder()
			recorder.Code = 0
			outer := wrap(statusRecorder{recorder})
			loseAfter(t, func(w http.ResponseWriter) {
				if w != outer {
					t.Errorf("%s: the handler got a %T", name, w)
				}
				if responds {
					w.WriteHeader(http.StatusOK)
				}
			}).ServeHTTP(outer, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", http.NoBody))
			if got := recorder.Body.String(); got != body {
				t.Errorf("%s: body %q, want %q", name, got, body)
			}
		}
	}
}

// loggingWriter is the writer of an access logger, whose status can start at 200.
type loggingWriter struct {
	*httptest.ResponseRecorder
	status int
}

func (w *loggingWriter) Status() int { return w.status }

func (w *loggingWriter) BytesWritten() int { return w.Body.Len() }

func (w *loggingWriter) WriteHeader(status int) {
	w.status = status
	w.ResponseRecorder.WriteHeader(status)
}

// loseBehindLogger returns the response of loseAfter through a loggingWriter with the given status.
func loseBehindLogger(t *testing.T, status int, work func(http.ResponseWriter)) *http.Response {
	w := &loggingWriter{httptest.NewRecorder(), status}
	if status != http.StatusOK {
		w.WriteHeader(status)
	}
	loseAfter(t, work).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", http.NoBody))
	return w.Result()
}

func TestMiddleware_WriterWithInitialStatus(t *testing.T) {
	type writer = http.ResponseWriter
	for name, tt := range map[string]struct {
		work            func(writer)
		initial, status int
		body            string
	}{
		"nothing":      {func(writer) {}, 200, 503, ""},
		"OK":           {func(w writer) { w.WriteHeader(http.StatusOK) }, 200, 200, ""},
		"Created":      {func(w writer) { w.WriteHeader(http.StatusCreated) }, 200, 201, ""},
		"Write":        {func(w writer) { _, _ = w.Write([]byte("paid")) }, 200, 200, "paid"},
		"Flush":        {func(w writer) { _ = http.NewResponseController(w).Flush() }, 200, 200, ""},
		"sent earlier": {func(writer) {}, 202, 202, ""},
	} {
		t.Run(name, func(t *testing.T) { wantResponse(t, loseBehindLogger(t, tt.initial, tt.work), tt.status, tt.body) })
	}
}

func TestMiddleware_KeepsOnlyTrailersBehindLogger(t *testing.T) {
	for _, streams := range []bool{true, false} {
		resp := loseBehindLogger(t, http.StatusOK, func(w http.ResponseWriter) {
			w.Header().Set("Trailer", "Grpc-Message, grpc-status")
			if streams {
				_ = http.NewResponseController(w).Flush()
			}
			for _, key := range []string{"Grpc-Status", http.TrailerPrefix + "Undeclared", "Age"} {
				w.Header().Set(key, "1")
			}
		})
		if resp.Header.Get("Age") != "" || streams && len(resp.Trailer) != 2 {
			t.Errorf("header %v, trailer %v", resp.Header, resp.Trailer)
		}
	}
}

// Wrappers that leave flushing to http.ResponseController.
type (
	unwrappingWriter struct{ http.ResponseWriter }
	hijackingWriter  struct {
		unwrappingWriter
		http.Hijacker
	}
)

func (w unwrappingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func TestMiddleware_SeesFlushThroughUnwrap(t *testing.T) {
	type writer = http.ResponseWriter
	flush := func(w writer) { _ = http.NewResponseController(w).Flush() }
	unwrapping := func(w writer) writer { return unwrappingWriter{w} }
	for name, tt := range map[string]struct {
		wrap   func(writer) writer
		work   func(writer)
		status int
		body   string
	}{
		"flush":    {unwrapping, flush, 200, ""},
		"write":    {unwrapping, func(w writer) { _, _ = io.WriteString(w, "paid") }, 200, "paid"},
		"deadline": {unwrapping, func(w writer) { _ = http.NewResponseController(w).SetReadDeadline(time.Time{}) }, 503, unavailableText},
		"flush that is not supported": {
			func(w writer) writer { return unwrappingWriter{struct{ writer }{w}} }, flush, 503, unavailableText,
		},
		"flush of a hijacker": {
			func(w writer) writer {
				hijacker, _ := w.(http.Hijacker)
				return hijackingWriter{unwrappingWriter{w}, hijacker}
			}, flush, 200, "",
		},
	} {
		t.Run(name, func(t *testing.T) {
			var outer writer
			locked := loseAfter(t, func(w writer) {
				_, isHijacker := w.(http.Hijacker)
				_, wasHijacker := outer.(http.Hijacker)
				if u, ok := w.(interface{ Unwrap() writer }); !ok || u.Unwrap() != outer || isHijacker != wasHijacker {
					t.Errorf("the handler has got a %T for a %T", w, outer)
				}
				tt.work(w)
			})
			wantResponse(t, post(t, http.HandlerFunc(func(w writer, r *http.Request) {
				outer = tt.wrap(w)
				locked.ServeHTTP(outer, r)
			})), tt.status, tt.body)
		})
	}
}

func TestMiddleware_KeepsInterfacesBesideUnwrap(t *testing.T) {
	type pushingWriter struct {
		unwrappingWriter
		http.Pusher
	}
	locked := loseAfter(t, func(w http.ResponseWriter) {
		if _, ok := w.(http.Pusher); !ok {
			t.Errorf("the handler's %T is no http.Pusher", w)
		}
	})
	wantResponse(t, post(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		locked.ServeHTTP(pushingWriter{unwrappingWriter: unwrappingWriter{w}}, r)
	})), 503, unavailableText)
}
