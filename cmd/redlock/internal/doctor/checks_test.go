package doctor

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/roster"
	"github.com/redquorum/locks/redlock"
)

// healthySurvey returns a survey of n guarded masters, for which all checks pass.
func healthySurvey(n int) *survey {
	s := &survey{
		Survey: &cli.Survey{WantsGuard: true, Clients: func() []*roster.Entry { return nil }},
		config: &cli.Config{Settings: env.Settings{MaxTTL: time.Minute}},
	}
	for i := range n {
		name := string(rune('a' + i))
		s.Nodes = append(s.Nodes, redlock.NodeHealth{
			Node: name, ID: name, Role: "master", Version: "7.0.15", Eviction: "noeviction", AppendOnly: true,
		})
		s.Servers = append(s.Servers, &node.Server{Stored: node.Record(name)})
		s.config.Endpoints = append(s.config.Endpoints, env.Master{Server: &redis.Options{Addr: name + ":6379"}})
	}
	return s
}

// reportOf returns the printed findings.
func reportOf(findings []finding) string {
	var out strings.Builder
	printFindings(&out, findings)
	return out.String()
}

// These conditions are hard to produce with real servers.
func TestDiagnose(t *testing.T) {
	sentinel := env.Master{Sentinel: &redis.FailoverOptions{SentinelAddrs: []string{"a:26379"}}}
	for _, tt := range []struct {
		change func(s *survey, a *redlock.NodeHealth)
		want   string // the only finding
	}{
		{func(*survey, *redlock.NodeHealth) {}, ""},
		{func(_ *survey, a *redlock.NodeHealth) { a.Version = "5.0.14" }, "warning: a runs a version below 6"},
		{func(_ *survey, a *redlock.NodeHealth) { a.ID, a.Version = "", "4.0.0" }, "warning: a reports no run_id"},
		{func(_ *survey, a *redlock.NodeHealth) { a.Eviction = "" }, "warning: a reports no eviction policy"},
		{func(_ *survey, a *redlock.NodeHealth) { *a = redlock.NodeHealth{Node: "a"} }, "warning: a does not say who it is"},
		{func(s *survey, a *redlock.NodeHealth) {
			*a, s.hasInfo = redlock.NodeHealth{Node: "a"}, map[string]bool{"a": true}
		}, "warning: a does not allow INFO in scripts"},
		{func(_ *survey, a *redlock.NodeHealth) { a.Version = "6.2.14" }, ""},
		{func(_ *survey, a *redlock.NodeHealth) { a.Detached, a.Mode = true, "standalone" }, "warning: a takes writes without"},
		{func(_ *survey, a *redlock.NodeHealth) { a.Detached, a.Mode = true, "cluster" }, ""},
		{func(s *survey, _ *redlock.NodeHealth) { s.config.Endpoints[0] = sentinel }, ""},
		{func(s *survey, a *redlock.NodeHealth) {
			s.config.Endpoints[0], a.Version = sentinel, "6.2.14"
		}, "note: a runs Redis 6 behind Sentinel"},
		{func(s *survey, _ *redlock.NodeHealth) { s.WantsGuard = false }, "note: the restart guard is off"},
		{func(s *survey, a *redlock.NodeHealth) { s.WantsGuard, a.Slotted = false, true }, ""},
		{func(s *survey, _ *redlock.NodeHealth) { s.namespaces.timedOut = true }, "note: the search for other databases"},
	} {
		s := healthySurvey(3)
		tt.change(s, &s.Nodes[0])
		if found := diagnose(s); len(found) != min(1, len(tt.want)) || !strings.HasPrefix(reportOf(found), tt.want) {
			t.Errorf("want %q:\n%s", tt.want, reportOf(found))
		}
	}
}

func TestCheckQuarantines(t *testing.T) {
	const procedure = "docs/operations.md#ending-a-lengthened-quarantine"
	for name, tt := range map[string]struct {
		masters  int
		stored   node.Record
		left     time.Duration
		want     []string
		unwanted []string
	}{
		"one master": {1, "a old 1 60000", 43 * time.Second,
			[]string{"ends within 43s\n", "Nothing needs repair", "resumes by itself"}, []string{"no master", "Resolve", procedure}},
		"behind Sentinel": {1, "a old 1 63500", 43 * time.Second, []string{"Nothing needs repair"}, []string{procedure}},
		"not yet found":   {1, "", time.Minute, []string{"ends within 1m0s, counted from"}, []string{procedure}},
		"lengthened": {1, "a old 1 3600000", 30 * time.Second,
			[]string{"lengthened it to 1h0m0s with a greater WithMaxTTL than the 1m0s", procedure}, []string{"Nothing needs repair"}},
		"three masters":                   {3, "a told 1 110000", 100 * time.Second, []string{"Restart no master until"}, []string{"docs/", "too few"}},
		"lengthened by the other masters": {3, "a told 1 3600000", time.Hour, []string{procedure}, []string{"Nothing needs repair"}},
		"an hour, not yet found":          {3, "", time.Hour, []string{"--wait DURATION"}, nil},
	} {
		s := healthySurvey(tt.masters)
		s.Nodes[0].Silent, s.Servers[0].Stored = tt.left, tt.stored
		s.outage = s.Outage()
		report := reportOf(diagnose(s))
		for _, text := range tt.want {
			if !strings.Contains(report, text) {
				t.Errorf("%s: the report lacks %q:\n%s", name, text, report)
			}
		}
		for _, text := range tt.unwanted {
			if strings.Contains(report, text) {
				t.Errorf("%s: the report has %q:\n%s", name, text, report)
			}
		}
	}
}

func TestAdvice_RaisesMaxTTLOnlyWithFewMasters(t *testing.T) {
	for masters := 1; masters <= 5; masters++ {
		for guarded, advice := range map[bool]string{true: "raise REDLOCK_MAX_TTL", false: "REDLOCK_MAX_TTL to your longest TTL"} {
			s := healthySurvey(masters)
			s.config.TTL, s.WantsGuard = time.Hour, guarded
			report, isFew := reportOf(diagnose(s)), masters < 3
			if strings.Contains(report, advice) != isFew || strings.Contains(report, "stops all locking") != isFew {
				t.Errorf("%d masters, guarded %v:\n%s", masters, guarded, report)
			}
		}
	}
}

func TestNoteVolatile_NamesRiskOfLongLocks(t *testing.T) {
	for masters := 1; masters <= 5; masters++ {
		s := healthySurvey(masters)
		s.Nodes[0].AppendOnly = false
		report := reportOf(noteVolatile(s))
		if !strings.Contains(report, "within WithMaxTTL (1m0s)") || !strings.Contains(report, "granted twice") ||
			strings.Contains(report, "a client copies it") != (masters >= 3) {
			t.Errorf("%d masters:\n%s", masters, report)
		}
	}
}

func TestFindNamespaces_ReportsTimeout(t *testing.T) {
	config := &cli.Config{Endpoints: []env.Master{{Server: &redis.Options{Addr: "127.0.0.1:1"}}}}
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	if !findNamespaces(expired, config, make([]redlock.NodeHealth, 1)).timedOut {
		t.Error("the search has not timed out")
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
