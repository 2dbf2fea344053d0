package httplock_test

import (
	"fmt"
	"net/http"

	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/redlock/httplock"
)

// Requests for the same order are mutually exclusive. One that cannot acquire the lock within 100 ms receives 409
// Conflict.
func ExampleMiddleware() {
	client, err := redlock.OpenEnv()
	if err != nil {
		panic(err)
	}
	defer client.Close()

	lockOrder := httplock.Middleware(func(r *http.Request) redlock.Locker {
		return client.Mutex(httplock.Name("order:", r.PathValue("id")))
	})
	mux := http.NewServeMux()
	mux.Handle("POST /orders/{id}/pay", lockOrder(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, "paid order", r.PathValue("id"))
	})))
	_ = http.ListenAndServe("localhost:8080", mux)
}
