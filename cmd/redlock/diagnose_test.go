//go:build unix

package main

import (
	"testing"
	"time"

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
		found := diagnoseNodes(&survey{nodes: []redlock.NodeHealth{tt.of}})
		if tt.want == "" && len(found) > 0 || tt.want != "" && (len(found) != 1 || found[0].problem != tt.want || found[0].isFailure) {
			t.Errorf("%+v, want %q", found, tt.want)
		}
	}
}
