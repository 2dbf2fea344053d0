package fencing_test

import (
	"database/sql"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	_ "modernc.org/sqlite" // the driver "sqlite"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/integration/internal/mariadb"
	"github.com/redquorum/locks/integration/internal/postgres"
)

// database describes a kind of database.
type database struct {
	driver  string
	dialect fencing.Dialect
	// fresh creates a database without tables, and returns how to connect to it.
	fresh func(t *testing.T) (dsn string)
}

func startPostgres(t *testing.T) database {
	dsn := postgres.Start(t)
	var schemas atomic.Int32
	return database{"pgx", fencing.PostgreSQL, func(t *testing.T) string {
		schema := fmt.Sprintf("test%d", schemas.Add(1))
		mustExec(t, open(t, "pgx", dsn), "CREATE SCHEMA "+schema)
		return dsn + " search_path=" + schema
	}}
}

func startMariaDB(t *testing.T) database {
	dsn := mariadb.Start(t)
	var databases atomic.Int32
	return database{"mysql", fencing.MySQL, func(t *testing.T) string {
		name := fmt.Sprintf("test%d", databases.Add(1))
		mustExec(t, open(t, "mysql", dsn), "CREATE DATABASE "+name)
		return dsn + name
	}}
}

// busy makes a connection wait for the one that writes. The other setting saves time on the disk.
const busy = "_pragma=busy_timeout(20000)&_pragma=synchronous(off)"

func files() database {
	return database{"sqlite", fencing.SQLite, func(t *testing.T) string {
		return "file:" + filepath.Join(t.TempDir(), "test.db") + "?" + busy
	}}
}

// store is what the guard protects: a table with one row for each accepted write, in order.
type store struct {
	db    *sql.DB
	guard *fencing.SQLGuard
}

// newStore creates the tables in an empty database.
func (d database) newStore(t *testing.T) store {
	t.Helper()
	return d.newStoreAt(t, d.fresh(t))
}

func (d database) newStoreAt(t *testing.T, dsn string) store {
	t.Helper()
	s := d.openStore(t, dsn)
	if err := s.guard.EnsureSchema(t.Context()); err != nil {
		t.Fatal(err)
	}
	id := map[fencing.Dialect]string{
		fencing.PostgreSQL: "bigserial PRIMARY KEY", fencing.SQLite: "integer PRIMARY KEY", fencing.MySQL: "bigint PRIMARY KEY AUTO_INCREMENT",
	}[d.dialect]
	mustExec(t, s.db, "CREATE TABLE writes (id "+id+", name text NOT NULL, what text NOT NULL)")
	return s
}

// openStore opens a database that has the tables.
func (d database) openStore(t *testing.T, dsn string) store {
	t.Helper()
	db := open(t, d.driver, dsn)
	return store{db, fencing.NewSQLGuard(db, d.dialect)}
}

// put returns a function for Tx that writes. The text is part of the statement, as each database has its own sign for
// arguments.
func put(name, what string) func(*sql.Tx) error {
	return func(tx *sql.Tx) error {
		_, err := tx.Exec("INSERT INTO writes (name, what) VALUES ('" + name + "', '" + what + "')")
		return err
	}
}

// written returns what was written under name, in order.
func (s store) written(t *testing.T, name string) []string {
	t.Helper()
	return queryStrings(t, s.db, "SELECT what FROM writes WHERE name = '"+name+"' ORDER BY id")
}

// queryStrings returns the result of a query with one column.
func queryStrings(t *testing.T, db *sql.DB, query string) []string {
	t.Helper()
	rows, err := db.QueryContext(t.Context(), query)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	var all []string
	for rows.Next() {
		var what string
		if err := rows.Scan(&what); err != nil {
			t.Fatal(err)
		}
		all = append(all, what)
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	return all
}

func (s store) wantWritten(t *testing.T, name string, want ...string) {
	t.Helper()
	if got := s.written(t, name); !slices.Equal(got, want) {
		t.Errorf("written: %q, want %q", got, want)
	}
}

func open(t *testing.T, driver, dsn string) *sql.DB {
	t.Helper()
	db, err := sql.Open(driver, dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// begin begins a transaction. It ends with the test, if not earlier.
func begin(t *testing.T, db *sql.DB) *sql.Tx {
	t.Helper()
	tx, err := db.BeginTx(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tx.Rollback() })
	return tx
}

func mustExec(t *testing.T, db *sql.DB, query string) {
	t.Helper()
	if _, err := db.ExecContext(t.Context(), query); err != nil {
		t.Fatal(err)
	}
}
