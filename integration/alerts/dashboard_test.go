package alerts_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// query returns the values of a PromQL expression, sorted, or nil if it fails.
func (s server) query(expr string) (values []string) {
	resp, err := http.PostForm(string(s)+"/api/v1/query", url.Values{"query": {expr}})
	if err != nil {
		return nil
	}
	defer resp.Body.Close()
	var answer struct {
		Data struct{ Result []struct{ Value [2]any } }
	}
	_ = json.NewDecoder(resp.Body).Decode(&answer) // an error leaves no results
	for _, r := range answer.Data.Result {
		value, _ := r.Value[1].(string)
		values = append(values, value)
	}
	return slices.Sorted(slices.Values(values))
}

func TestDashboardQueriesReturnData(t *testing.T) {
	text, err := os.ReadFile("../../docs/dashboard.json")
	must(t, err)
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	must(t, json.Unmarshal(text, &dashboard))

	// Of five masters, one is down and one is quarantined until a lock of an hour ends.
	masters := redistest.Start(t, 5)
	client := locktest.Open(t, masters, locktest.MaxTTL(time.Hour)...)
	grafana := watch(t, client)
	held := client.Mutex("held")
	locktest.AcquireOnAll(t, held, masters)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() { _, _ = held.Acquire(ctx) }()
	masters[0].Kill()
	must(t, masters[1].DB.FlushAll(t.Context()).Err())

	exact := map[string][]string{"Quorum": {"0"}, "Masters": {"0", "0", "0", "1", "2"}, "Holders and waiters": {"1"}}
	variables := strings.NewReplacer("$job", ".*", "$__rate_interval", "1m")
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			redistest.Eventually(t, panel.Title+" has data: "+target.Expr, func() bool {
				_ = redlock.Do(t.Context(), client.Mutex("a"), locktest.Noop)
				values := grafana.query(variables.Replace(target.Expr))
				want, isExact := exact[panel.Title]
				return len(values) > 0 && !slices.Contains(values, "NaN") && (!isExact || slices.Equal(values, want))
			})
		}
	}
}
