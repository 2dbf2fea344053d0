package main

import (
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/redlock"
)

func TestPrintNotes_Redis6BehindSentinel(t *testing.T) {
	masters := []env.Master{{Server: &redis.Options{}}, {Sentinel: &redis.FailoverOptions{}}}
	for version, want := range map[string]string{
		"6.2.14": "note: monitored runs Redis 6 behind Sentinel",
		"7.0.15": "",
		"":       "",
	} {
		nodes := []redlock.NodeHealth{{Node: "direct", Version: version}, {Node: "monitored", Version: version}}
		var out strings.Builder
		printNotes(&out, masters, nodes)
		if got, _, _ := strings.Cut(out.String(), "\n"); got != want {
			t.Errorf("version %q: first line is %q, want %q", version, got, want)
		}
	}
}
