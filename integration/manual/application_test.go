package manual_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// applicationUser has the permissions of the application, and no others.
const applicationUser = "app on >PASSWORD ~app:* resetchannels &app:events +@string +@pubsub +@scripting +@connection"

// applicationArgs define that user on the command line of a server.
var applicationArgs = strings.Fields("--user " + applicationUser)

// durable is the configuration of a server that loses no write when it is killed.
const durable = "appendonly yes\nappendfsync always\n"

// An application used a server before the locks did. It has its own user, keys and subscriber, and no advice of ours
// may break it.
type application struct {
	server     *redistest.Server
	db         *redis.Client
	subscriber *redis.PubSub
}

// startApplication stores a value on s, which must have the user app, and subscribes to a channel.
func startApplication(t *testing.T, s *redistest.Server) *application {
	t.Helper()
	app := &application{server: s}
	must(t, app.connect(t))
	must(t, app.db.Set(t.Context(), "app:owner", s.Addr, 0).Err())
	must(t, app.check(t))
	return app
}

func (app *application) url() string { return "redis://app:PASSWORD@" + app.server.Addr }

func (app *application) connect(t *testing.T) error {
	t.Helper()
	db := redis.NewClient(&redis.Options{
		Addr: app.server.Addr, Username: "app", Password: "PASSWORD", MaxRetries: -1, ReadTimeout: time.Minute,
	})
	subscriber := db.Subscribe(t.Context(), "app:events")
	t.Cleanup(func() { _, _ = subscriber.Close(), db.Close() })
	app.db, app.subscriber = db, subscriber
	_, err := subscriber.ReceiveTimeout(t.Context(), time.Minute)
	return err
}

// check returns an error unless the application has its value, can write, and has kept its subscription.
func (app *application) check(t *testing.T) error {
	t.Helper()
	if owner := app.db.Get(t.Context(), "app:owner"); owner.Val() != app.server.Addr {
		return fmt.Errorf("the application does not get its stored value: %s", owner.String())
	}
	if err := app.db.Incr(t.Context(), "app:requests").Err(); err != nil {
		return fmt.Errorf("the application cannot write: %w", err)
	}
	// go-redis subscribes again only when it is asked to receive, so PUBLISH reveals a lost connection.
	if receivers := app.db.Publish(t.Context(), "app:events", "order"); receivers.Val() != 1 {
		return fmt.Errorf("a message does not reach the subscriber: %s", receivers.String())
	}
	_, err := app.subscriber.ReceiveTimeout(t.Context(), time.Minute)
	return err
}

// checkAfterRestart restarts the server with further arguments, and checks the application on new connections.
func (app *application) checkAfterRestart(t *testing.T, args ...string) error {
	t.Helper()
	app.server.Reboot(args...)
	if err := app.connect(t); err != nil {
		return fmt.Errorf("the application cannot subscribe: %w", err)
	}
	return app.check(t)
}

// wantFailure checks the result of a control, which must break the application in a known way.
func wantFailure(t *testing.T, err error, cause string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), cause) {
		t.Errorf("got %v, want an error with %q", err, cause)
	}
}
