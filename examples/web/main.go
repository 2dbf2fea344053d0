// Command web pays orders over HTTP. For each order it serves one request at a time, even if it runs on several hosts.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/redlock/httplock"
)

func main() {
	client, err := redlock.OpenEnv()
	if err != nil {
		log.Fatal(err)
	}
	alone := httplock.Middleware(func(r *http.Request) redlock.Locker {
		return client.Mutex(httplock.Name("order:", r.PathValue("id")))
	})
	mux := http.NewServeMux()
	mux.Handle("POST /orders/{id}/pay", alone(http.HandlerFunc(pay)))
	mux.HandleFunc("GET /startupz", func(w http.ResponseWriter, r *http.Request) {
		if _, err := client.Health(r.Context()); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	server := &http.Server{Addr: cmp.Or(os.Getenv("ADDR"), "localhost:8080"), Handler: mux, ReadHeaderTimeout: time.Second}
	stopped := make(chan error)
	go func() { stopped <- stop(server, client) }()
	if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		log.Fatal(err)
	}
	if err := <-stopped; err != nil {
		log.Fatal(err)
	}
}

// stop waits for a signal. Then it lets all requests finish, and closes the client last, as they need their locks.
func stop(server *http.Server, client *redlock.Client) error {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	<-ctx.Done()
	ctx, cancel = context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	err := server.Shutdown(ctx)
	// Now the contexts of requests that still run end. They get some time of their own to stop and release their locks.
	ctx, cancel = context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return errors.Join(err, client.Shutdown(ctx))
}

// pay takes two seconds. Meanwhile, a second request for the same order gets 409 Conflict.
func pay(w http.ResponseWriter, r *http.Request) {
	select {
	case <-r.Context().Done(): // the client has gone, or the lock was lost
		http.Error(w, "try again", http.StatusServiceUnavailable)
	case <-time.After(2 * time.Second):
		if r.Context().Err() != nil { // after a pause, the timer can fire although the lock is lost
			http.Error(w, "try again", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "paid order", r.PathValue("id"))
	}
}
