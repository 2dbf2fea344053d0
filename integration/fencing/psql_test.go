package fencing_test

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// psql is killed while its statement waits. The statement commits later, unless psql has the setting of docs/fencing.md.
func killedClient(t *testing.T, d database) {
	redistest.Tool(t, "psql")
	page, err := os.ReadFile("../../docs/fencing.md")
	setting := regexp.MustCompile(`PGOPTIONS='[^']+'`).Find(page)
	if setting == nil {
		t.Fatalf("docs/fencing.md does not set PGOPTIONS: %v", err)
	}
	for prefix, want := range map[string][]string{"": {"late"}, string(setting): nil} {
		dsn := d.fresh(t)
		s := d.newStoreAt(t, dsn)
		sessions := func(condition string) (n int) {
			query := "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'psql' AND " + condition
			if err := s.db.QueryRowContext(t.Context(), query).Scan(&n); err != nil {
				t.Fatal(err)
			}
			return n
		}
		blocker := begin(t, s.db)
		if _, err := blocker.Exec("LOCK writes"); err != nil {
			t.Fatal(err)
		}
		server, schema, _ := strings.Cut(dsn, " search_path=")
		psql := redistest.StartProcess(t, exec.Command("sh", "-c", "exec env "+prefix+` psql -X "$0" -c "$1"`,
			server, "INSERT INTO "+schema+".writes (name, what) VALUES ('a', 'late')"))
		redistest.Eventually(t, "the statement waits", func() bool { return sessions("wait_event_type = 'Lock'") == 1 })
		psql.Kill()
		if want != nil { // otherwise the server must end the session by itself
			_ = blocker.Rollback()
		}
		redistest.Eventually(t, "the session ends", func() bool { return sessions("true") == 0 })
		_ = blocker.Rollback()
		s.wantWritten(t, "a", want...)
	}
}
