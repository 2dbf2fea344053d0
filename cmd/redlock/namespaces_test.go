//go:build unix

package main

import (
	"context"
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

func TestDoctor_NotesOtherNamespaces(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t, 1)[0]
	conn := server.DB.Conn()
	defer conn.Close()
	for db, prefixes := range [][]string{{"lock", "\ufefflock"}, {"lock"}, {"", "{a}:b"}} {
		conn.Select(t.Context(), db)
		for _, prefix := range prefixes {
			conn.MSet(t.Context(), node.RecordKey(prefix), "1", node.RecordKey(prefix)+":last", "1")
		}
	}
	const want = `used with prefix "\ufefflock" in database 0, prefix "lock" in database 0, ` +
		`prefix "redlock" or no prefix in database 2, prefix "{a}:b" in database 2` + "\n"
	if _, output := runDoctor(t, server.Addr+"/1"); !strings.Contains(output, want) {
		t.Errorf("the output lacks %q:\n%s", want, output)
	}
	server.ACL(t, "blind on >p allkeys allchannels allcommands -scan")
	if code, output := runDoctor(t, "redis://blind:p@"+server.Addr+"/3"); code == exitFailures || strings.Contains(output, "prefix") {
		t.Errorf("exit code %d without the permission:\n%s", code, output)
	}

	c := clientConfig{Settings: env.Settings{URLs: []string{server.Addr}}}
	c.masters, _ = c.Masters()
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	var out strings.Builder
	c.printNamespaces(expired, &out, make([]redlock.NodeHealth, 1))
	if !strings.Contains(out.String(), "ran out of time") {
		t.Errorf("after the timeout: %q", out.String())
	}
}
