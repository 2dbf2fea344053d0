package doctor

import (
	"context"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/roster"
	"github.com/redquorum/locks/redlock"
)

func noClients() []*roster.Entry { return nil }

func TestPrintNotes_Redis6BehindSentinel(t *testing.T) {
	masters := []env.Master{{Server: &redis.Options{}}, {Sentinel: &redis.FailoverOptions{}}}
	for version, want := range map[string]string{
		"6.2.14": "note: monitored runs Redis 6 behind Sentinel",
		"7.0.15": "",
		"":       "",
	} {
		nodes := []redlock.NodeHealth{{Node: "direct", Version: version}, {Node: "monitored", Version: version}}
		var out strings.Builder
		c := options{Config: cli.Config{Endpoints: masters}}
		c.printNotes(&out, &cli.Survey{Nodes: nodes, WantsGuard: true, Clients: noClients})
		if got, _, _ := strings.Cut(out.String(), "\n"); got != want {
			t.Errorf("version %q: first line is %q, want %q", version, got, want)
		}
	}
}

func TestPrintNotes_RecommendsGuard(t *testing.T) {
	for _, tt := range []struct {
		guard   env.Switch
		slotted bool
		want    bool
	}{{env.Auto, false, true}, {env.On, false, false}, {env.Auto, true, false}} {
		c := options{Config: cli.Config{Settings: env.Settings{URLs: []string{"a"}, RestartGuard: tt.guard}}}
		var out strings.Builder
		c.printNotes(&out, &cli.Survey{
			Nodes: []redlock.NodeHealth{{Slotted: tt.slotted}}, WantsGuard: c.WantsRestartGuard(), Clients: noClients,
		})
		if strings.Contains(out.String(), guardNote) != tt.want {
			t.Errorf("%+v:\n%s", tt, out.String())
		}
	}
}

func TestPrintNamespaces_ReportsTimeout(t *testing.T) {
	o := options{Config: cli.Config{Endpoints: []env.Master{{Server: &redis.Options{Addr: "127.0.0.1:1"}}}}}
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	var out strings.Builder
	o.printNamespaces(expired, &out, make([]redlock.NodeHealth, 1))
	if !strings.Contains(out.String(), "ran out of time") {
		t.Errorf("after the timeout: %q", out.String())
	}
}
