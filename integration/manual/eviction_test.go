package manual_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// startEvicting starts an application on a small server with the default eviction policy of managed services.
func startEvicting(t *testing.T, config string) (*application, deployment) {
	t.Helper()
	s := redistest.StartConfigured(t, "maxmemory 8mb\nmaxmemory-policy volatile-lru\nuser "+applicationUser+"\n"+config)
	return startApplication(t, s), deployment{urls: []string{"redis://" + s.Addr}}
}

func (app *application) cache(ctx context.Context, name string) error {
	return app.db.Set(ctx, "app:cache:"+name, strings.Repeat("x", 32<<10), time.Hour).Err()
}

// fillCache stores new entries until the server evicts an old one, or refuses.
func (app *application) fillCache(t *testing.T, prefix string) error {
	t.Helper()
	evicted := func() string {
		return text(app.server.DB.Info(t.Context(), "stats").Val()).find(t, `evicted_keys:(\d+)`)[0]
	}
	for i, before := 0, evicted(); evicted() == before; i++ {
		if err := app.cache(t.Context(), fmt.Sprint(prefix, i)); err != nil {
			return err
		}
	}
	return nil
}

// keepCaching stores entries in the background. The returned function stops that, and returns the first error.
func (app *application) keepCaching(t *testing.T) (stop func() error) {
	t.Helper()
	running, cancel := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go func() {
		var err error
		for i := 0; err == nil && running.Err() == nil; i++ {
			err = app.cache(t.Context(), fmt.Sprint("live", i))
			time.Sleep(10 * time.Millisecond) // limits the load
		}
		result <- err
	}()
	return func() error {
		cancel()
		return <-result
	}
}

// followOnCache turns eviction off on a full cache, unless the advice links to the exception, and uses the cache again.
func followOnCache(t *testing.T, app *application, advice text) error {
	t.Helper()
	must(t, app.fillCache(t, "before"))
	if policy := advice.find(t, `(noeviction)`)[0]; !advice.has("#sharing-a-server") {
		runOn(t, app.server, "CONFIG SET maxmemory-policy "+policy)
	}
	return app.fillCache(t, "after")
}

func TestEvictionAdvice_SparesCache(t *testing.T) {
	t.Parallel()
	for source, command := range map[string]string{"doctor": "redlock doctor", "log": "redlock run job -- true", "manual": ""} {
		t.Run(source, func(t *testing.T) {
			t.Parallel()
			app, d := startEvicting(t, "appendonly yes")
			advice := section(t, "Provisioning")
			if command != "" {
				advice = d.output(t, command)
			}
			must(t, followOnCache(t, app, advice))
			must(t, app.check(t))
			must(t, app.checkAfterRestart(t))
		})
	}
	t.Run("control: advice that ignores the cache", func(t *testing.T) {
		t.Parallel()
		app, _ := startEvicting(t, "")
		const advice = "Run CONFIG SET maxmemory-policy noeviction, and set it in the startup configuration too."
		wantFailure(t, followOnCache(t, app, advice), "OOM")
	})
}

func TestEvictionAdvice_WorksWithoutCache(t *testing.T) {
	t.Parallel()
	app, d := startEvicting(t, durable)
	addToFile(app.server, follow(t, app.server, d.output(t, "redlock doctor")))
	must(t, app.check(t))
	must(t, app.checkAfterRestart(t))
	d.run(t, "redlock doctor")
}

// The locks move from a full cache, which keeps evicting, to a server of their own. The cache needs no persistence
// for that: the test's locks are long only so that none expires.
func TestSharingAServer_LocksLeaveCache(t *testing.T) {
	t.Parallel()
	procedure := section(t, "Adding and removing masters")
	app, d := startEvicting(t, "")
	cacheURL, ownURL := d.urls[0], "redis://"+startMasters(t, 1)[0].Addr
	must(t, app.fillCache(t, "before"))
	stopCaching := app.keepCaching(t)
	onCache := d.open(t, redlock.WithRestartGuard(false))
	acquire(t, onCache.Mutex("old"))

	d = deployment{urls: []string{cacheURL, ownURL}, env: procedure.find(t, "`(REDLOCK_\\w+=\\w+)`")}
	if condition := procedure.find(t, `#turning-persistence-on\)([^.]*)`)[0]; !text(condition).has("long") {
		addToFile(app.server, follow(t, app.server, section(t, "Turning persistence on")))
	}
	onBoth := d.await(t, procedure)
	failures := d.output(t, procedure.commands(t)[1]).find(t, `(?m)^FAILURE: \S+ (.*)`)
	if expected := procedure.find(t, "(?s)#sharing-a-server.*?`(.*?)`")[:1]; !slices.Equal(failures, expected) {
		t.Errorf("doctor fails with %q, but the manual lets only %q pass", failures, expected)
	}
	must(t, onCache.Close())
	acquire(t, onBoth.Mutex("job"))

	d.urls = []string{ownURL}
	onOwn := d.await(t, procedure)
	d.run(t, procedure.commands(t)[1])
	wantHeld(t, onOwn.Mutex("job"))
	acquire(t, onOwn.Mutex("new"))

	must(t, stopCaching())
	must(t, app.check(t))
	if !text(app.server.DB.Info(t.Context(), "persistence").Val()).has("aof_enabled:0") {
		t.Error("the move has turned the cache's appendonly on")
	}
	runOn(t, app.server, "SAVE") // as an orderly shutdown would
	must(t, app.checkAfterRestart(t))
}
