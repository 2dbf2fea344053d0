package docs_test

import (
	"context"
	"database/sql"
	"strings"
	"testing"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/redlock"
)

// The README's fenced write. It needs PostgreSQL, so it is only compiled here; integration/fencing runs these calls.
var _ = func(ctx context.Context, client *redlock.Client, db *sql.DB) error {
	guard := fencing.NewSQLGuard(db, fencing.PostgreSQL)
	if err := guard.EnsureSchema(ctx); err != nil {
		return err
	}
	return redlock.Do(ctx, client.Mutex("report"), func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		return guard.Tx(ctx, lease.Name(), lease.Token(), func(tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "UPDATE reports SET text = 'done'")
			return err
		})
	})
}

func TestReadme_FirstScreenHasCommandsForClone(t *testing.T) {
	const screenLines = 25
	screen := strings.Join(strings.Split(readAll(t, "README.md"), "\n")[:screenLines], "\n")
	for _, command := range []string{"make demo", "make test"} {
		if !strings.Contains(screen, "\n"+command+" ") {
			t.Errorf("none of the first %d lines is %s", screenLines, command)
		}
	}
}

func TestPages_SayThatLeadReturns(t *testing.T) {
	for page, text := range files(t, ".md") {
		if strings.Contains(text, "redlock.Lead") && !strings.Contains(collapse(text), "`Lead` returns when") {
			t.Errorf("%s shows Lead, but does not say that it returns when its function does", page)
		}
	}
}

func TestRunDocs_NameJobsThatCannotBeStopped(t *testing.T) {
	for _, path := range []string{"docs/cli.md", "cmd/redlock/internal/run/help.go"} {
		for _, command := range []string{"sudo", "su -c", "docker exec", "docker run", "ssh"} {
			if !strings.Contains(collapse(readAll(t, path)), command) {
				t.Errorf("%s does not mention %s", path, command)
			}
		}
	}
}
