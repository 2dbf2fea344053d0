package main

import (
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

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
		c := clientConfig{Settings: env.Settings{RestartGuard: env.On}, masters: masters}
		c.printNotes(&out, &survey{nodes: nodes, wantsGuard: true, clients: noClients})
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
		c := clientConfig{Settings: env.Settings{URLs: []string{"a"}, RestartGuard: tt.guard}}
		var out strings.Builder
		c.printNotes(&out, &survey{
			nodes: []redlock.NodeHealth{{Slotted: tt.slotted}}, wantsGuard: c.wantsRestartGuard(), clients: noClients,
		})
		if strings.Contains(out.String(), guardNote) != tt.want {
			t.Errorf("%+v:\n%s", tt, out.String())
		}
	}
}
