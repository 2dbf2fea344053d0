// Package alerts_test runs a real Prometheus with docs/alerts.yml while real masters fail.
package alerts_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	promclient "github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/sdk/metric"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/tracing"
)

// ready is a rule for the test itself. It waits longer than the others. So when it fires, none of them is about to.
const ready = `
      - alert: Ready
        expr: redlock_lease_lost_total == 0
        for: 2s
`

func TestEachAlertFiresInItsOutageAndNoneBefore(t *testing.T) {
	masters := redistest.Start(t, 3)
	client, err := redlock.Open(redistest.URLs(masters))
	must(t, err)
	defer client.Close()
	prometheus := watch(t, client)

	lock := func() {
		must(t, redlock.Do(t.Context(), client.Mutex("a"), func(context.Context) error { return nil }))
	}
	redistest.Eventually(t, "Prometheus is ready, and nothing else fires", func() bool {
		lock()
		return slices.Equal(prometheus.firing(), []string{"Ready"})
	})

	hung, err := client.Mutex("hung", redlock.WithAutoExtend(true)).Acquire(t.Context())
	must(t, err)
	for range 11 {
		go func() { _ = redlock.Do(t.Context(), client.Mutex("hung"), func(context.Context) error { return nil }) }()
	}
	redistest.Eventually(t, "callers wait behind a hung holder", func() bool {
		return slices.Equal(prometheus.firing(), []string{"Ready", "RedlockCallersWaiting"})
	})
	must(t, hung.Release(t.Context()))
	redistest.Eventually(t, "the callers are served", func() bool {
		return slices.Equal(prometheus.firing(), []string{"Ready"})
	})

	masters[0].Kill()
	redistest.Eventually(t, "a master is down, and locks still work", func() bool {
		lock()
		return slices.Equal(prometheus.firing(), []string{"Ready", "RedlockMasterDown"})
	})

	_, err = client.Mutex("b", redlock.WithTTL(time.Second)).Acquire(t.Context())
	must(t, err)
	masters[1].Kill()
	redistest.Eventually(t, "there is no quorum, and the lease is lost", func() bool {
		return slices.Equal(prometheus.firing(), []string{"RedlockLeaseLost", "RedlockMasterDown", "RedlockNoQuorum"})
	})
}

func TestQuarantineIsNoOutage(t *testing.T) {
	client, err := redlock.Open(redistest.URLs(redistest.Start(t, 1)), redlock.WithRestartGuard(true), redlock.WithMaxTTL(time.Hour))
	must(t, err)
	defer client.Close()
	alerts := watch(t, client)
	redistest.Eventually(t, "only the quarantine is reported, as the test makes it count as long", func() bool {
		if _, err := client.Mutex("a").TryAcquire(t.Context()); !errors.Is(err, redlock.ErrNoQuorum) {
			t.Fatal(err)
		}
		return slices.Equal(alerts.firing(), []string{"Ready", "RedlockLongQuarantine"}) && hasMetric(t, "redlock_quorum_missing", 1)
	})
}

// hasMetric reports whether the client exports a gauge with a value.
func hasMetric(t *testing.T, name string, value float64) bool {
	families, err := promclient.DefaultGatherer.Gather()
	must(t, err)
	for _, f := range families {
		if f.GetName() == name {
			return f.GetMetric()[0].GetGauge().GetValue() == value
		}
	}
	return false
}

// serveMetrics is the code of docs/observability.md.
func serveMetrics(client *redlock.Client, mux *http.ServeMux) (detach func(), err error) {
	exporter, err := prometheus.New() // go.opentelemetry.io/otel/exporters/prometheus
	if err != nil {
		return nil, err
	}
	mux.Handle("GET /metrics", promhttp.Handler())                 // github.com/prometheus/client_golang/prometheus/promhttp
	meters := metric.NewMeterProvider(metric.WithReader(exporter)) // go.opentelemetry.io/otel/sdk/metric
	return tracing.Attach(client, tracing.WithMeterProvider(meters)), nil
}

// server is the URL of a Prometheus.
type server string

// watch starts a Prometheus with the rules of docs/alerts.yml, which watches the client. It ends with the test.
func watch(t *testing.T, client *redlock.Client) server {
	t.Helper()
	redistest.Tool(t, "prometheus")
	registry := promclient.NewRegistry() // the exporter of an earlier test would duplicate its series
	promclient.DefaultRegisterer, promclient.DefaultGatherer = registry, registry
	mux := http.NewServeMux()
	detach, err := serveMetrics(client, mux)
	must(t, err)
	t.Cleanup(detach)
	app := httptest.NewServer(mux)
	t.Cleanup(app.Close)

	rules, err := os.ReadFile("../../docs/alerts.yml")
	must(t, err)
	rules = regexp.MustCompile(`for: \d+m`).ReplaceAll(rules, []byte("for: 1s"))
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "alerts.yml"), append(rules, ready...), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "prometheus.yml"), fmt.Appendf(nil, `
global: {scrape_interval: 500ms, scrape_timeout: 500ms, evaluation_interval: 200ms}
rule_files: [alerts.yml]
scrape_configs: [{job_name: app, static_configs: [{targets: [%q]}]}]
`, strings.TrimPrefix(app.URL, "http://")), 0o600))

	addr := "127.0.0.1:" + redistest.FreePort(t)
	cmd := exec.Command("prometheus", "--config.file="+filepath.Join(dir, "prometheus.yml"), "--storage.tsdb.path="+filepath.Join(dir, "data"),
		"--web.listen-address="+addr)
	process := redistest.StartProcess(t, cmd)
	t.Cleanup(func() {
		process.Kill() // nobody needs the data
		if t.Failed() {
			t.Log(process.Log())
		}
	})
	process.WaitUp(func() bool { return redistest.IsListening(addr) })
	return server("http://" + addr)
}

// firing returns the names of the alerts that fire, each once, or nil if Prometheus is not up yet.
func (s server) firing() (names []string) {
	resp, err := http.Get(string(s) + "/api/v1/alerts")
	if err != nil {
		return nil
	}
	defer resp.Body.Close()
	var answer struct {
		Data struct {
			Alerts []struct {
				State  string
				Labels struct{ Alertname string }
			}
		}
	}
	if json.NewDecoder(resp.Body).Decode(&answer) != nil {
		return nil
	}
	for _, a := range answer.Data.Alerts {
		if a.State == "firing" {
			names = append(names, a.Labels.Alertname)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
