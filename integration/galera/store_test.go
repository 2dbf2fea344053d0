//go:build galera

package galera_test

import (
	"crypto/rand"
	"database/sql"
	"os"
	"regexp"
	"testing"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// invoice is the locked name.
const invoice = "invoice"

// store is a database of payments, as one server has it.
type store struct {
	*server

	db    *sql.DB
	guard *fencing.SQLGuard
}

// fromManual returns the group of the pattern's first match in the manual's section on replicated databases.
func fromManual(t *testing.T, pattern string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/fencing.md")
	must(t, err)
	match := regexp.MustCompile(`(?s)# Replicated databases\n.*?` + pattern).FindSubmatch(page)
	if match == nil {
		t.Fatalf("nothing in docs/fencing.md matches %s", pattern)
	}
	return string(match[1])
}

// newStores creates a database that has accepted the token of the old holder, and opens it on both servers.
func newStores(t *testing.T, first, second *server, hasTrigger bool) (a, b store) {
	t.Helper()
	name := "test" + rand.Text()
	openOn := func(s *server) store {
		execute(t, s.admin, "CREATE DATABASE IF NOT EXISTS "+name)
		db := open(t, s.dsn+name+"?"+fromManual(t, "`(\\w+=\\w+)` in the DSN"))
		return store{s, db, fencing.NewSQLGuard(db, fencing.MySQL)}
	}
	a, b = openOn(first), openOn(second)
	must(t, a.guard.EnsureSchema(t.Context()))
	if hasTrigger {
		execute(t, a.db, "ALTER TABLE fencing_tokens ADD checks bigint NOT NULL DEFAULT 0")
		execute(t, a.db, "CREATE TRIGGER fencing_tokens_checks BEFORE UPDATE ON fencing_tokens "+
			"FOR EACH ROW SET NEW.checks = OLD.checks + 1")
	}
	execute(t, a.db, "CREATE TABLE payments (id serial PRIMARY KEY)")
	execute(t, a.db, "CREATE TABLE imports (id serial PRIMARY KEY)")
	must(t, a.guard.Check(t.Context(), invoice, oldToken))
	b.catchUp(t)
	must(t, b.guard.EnsureSchema(t.Context()))
	return a, b
}

// catchUp waits until s has applied all commits of the cluster.
func (s store) catchUp(t *testing.T) {
	t.Helper()
	execute(t, s.db, "SET STATEMENT wsrep_sync_wait=1 FOR SELECT count(*) FROM payments")
}

// lagBehind keeps s from applying the commits of other. The returned function runs a transaction on s, and ends the lag
// once that has sent its commit to the cluster.
func (s store) lagBehind(t *testing.T, other store) (whileLagging func(transaction func() error) error) {
	t.Helper()
	conn, err := s.db.Conn(t.Context())
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	_, err = conn.ExecContext(t.Context(), "LOCK TABLES imports WRITE")
	must(t, err)
	execute(t, other.db, "INSERT INTO imports VALUES ()") // the only applier of s waits for that table
	return func(transaction func() error) error {
		sent, result := s.status(t, "wsrep_replicated"), make(chan error, 1)
		go func() { result <- transaction() }()
		redistest.Eventually(t, "the commit is replicated", func() bool { return s.status(t, "wsrep_replicated") != sent })
		_, err := conn.ExecContext(t.Context(), "UNLOCK TABLES")
		must(t, err)
		return <-result
	}
}

// write runs a fenced transaction, and repeats it after a conflict, as the manual does.
func (s store) write(t *testing.T, token fencing.Token, fn func(*sql.Tx) error) error {
	for {
		if err := s.guard.Tx(t.Context(), invoice, token, fn); !fencing.IsConflict(err) {
			return err
		}
	}
}

// payOnce adds a payment unless there is one.
func payOnce(tx *sql.Tx) error {
	var paid int
	if err := tx.QueryRow("SELECT count(*) FROM payments").Scan(&paid); err != nil || paid > 0 {
		return err
	}
	_, err := tx.Exec("INSERT INTO payments VALUES ()")
	return err
}

func (s store) payments(t *testing.T) (n int) {
	t.Helper()
	s.catchUp(t)
	must(t, s.db.QueryRowContext(t.Context(), "SELECT count(*) FROM payments").Scan(&n))
	return n
}
