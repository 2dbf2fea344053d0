package alerts_test

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

func TestMismatchAlertNamesOtherClient(t *testing.T) {
	masters := redistest.Start(t, 3)
	client := locktest.Open(t, masters, redlock.WithRestartGuard(false))
	prometheus := watch(t, client)

	old := locktest.Open(t, masters[:1], redlock.WithLabel("old-host"))
	must(t, redlock.Do(t.Context(), old.Mutex("a"), locktest.Noop))
	must(t, old.Close())
	must(t, redlock.Do(t.Context(), client.Mutex("a"), locktest.Noop))
	redistest.Eventually(t, "the alert fires", func() bool {
		return slices.Contains(prometheus.firing(), "RedlockClientMismatch")
	})

	resp, err := http.Get(string(prometheus) + "/api/v1/alerts")
	must(t, err)
	defer resp.Body.Close()
	alerts, err := io.ReadAll(resp.Body)
	must(t, err)
	for _, want := range []string{"old-host can hold the same lock", "uses the masters " + masters[0].Addr + "."} {
		if !strings.Contains(string(alerts), want) {
			t.Errorf("the alert does not say %q: %s", want, alerts)
		}
	}
}
