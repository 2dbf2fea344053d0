//go:build unix

package doctor_test

import (
	"strings"
	"testing"

	"github.com/redquorum/locks/cmd/redlock/internal/doctor"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/redistest"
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
	if code, output := runDoctor(t, "redis://blind:p@"+server.Addr+"/3"); code == doctor.ExitFailures || strings.Contains(output, "prefix") {
		t.Errorf("exit code %d without the permission:\n%s", code, output)
	}
}
