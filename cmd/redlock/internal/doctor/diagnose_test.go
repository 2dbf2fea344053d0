//go:build unix

package doctor

import (
	"io"
	"testing"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/redlock"
)

// These conditions are hard to produce with real servers.
func TestDiagnoseNodes_Warnings(t *testing.T) {
	healthy := redlock.NodeHealth{Node: "n", ID: "1", Role: "master", Version: "7.0.15", Eviction: "noeviction", AppendOnly: true}
	old, quarantined, anonymous := healthy, healthy, healthy
	placeholder, unreported := healthy, healthy
	anonymous.ID, placeholder.ID, unreported.Eviction = "", "0", ""
	old.Version, quarantined.Silent = "5.0.14", time.Second
	for _, tt := range []struct {
		of   redlock.NodeHealth
		want string
	}{
		{healthy, ""}, {old, "n runs a version below 6"}, {quarantined, "n does not vote yet"},
		{anonymous, "n reports no run_id"}, {placeholder, "n reports no run_id"},
		{unreported, "n reports no eviction policy"},
	} {
		found := diagnoseNodes(&cli.Survey{Nodes: []redlock.NodeHealth{tt.of}})
		if tt.want == "" && len(found) > 0 || tt.want != "" && (len(found) != 1 || found[0].problem != tt.want || found[0].isFailure) {
			t.Errorf("%+v, want %q", found, tt.want)
		}
	}
}

func TestIsLeftover(t *testing.T) {
	has := func(ttl time.Duration) redlock.NodeStatus {
		return redlock.NodeStatus{Holders: []redlock.Holder{{ID: "a", TTL: ttl}}}
	}
	for name, tt := range map[string]struct {
		nodes []redlock.NodeStatus
		want  bool
	}{
		"long, on a minority":   {[]redlock.NodeStatus{has(time.Hour), {}, {}}, true},
		"short, on a minority":  {[]redlock.NodeStatus{has(time.Second), {}, {}}, false},
		"on a majority":         {[]redlock.NodeStatus{has(time.Hour), has(time.Hour), {}}, false},
		"perhaps on a majority": {[]redlock.NodeStatus{has(time.Hour), {Err: io.EOF}, {}}, false},
	} {
		if got := isLeftover(tt.nodes, "a", time.Minute); got != tt.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
