package fencing_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

func TestSQLite(t *testing.T) {
	t.Parallel()
	testDatabase(t, files())
	t.Run("without a busy time-out nothing is decided while another writes", func(t *testing.T) {
		t.Parallel()
		busyDatabase(t, files())
	})
	t.Run("a context that ends during the commit does not hide it", func(t *testing.T) {
		t.Parallel()
		contextEndsDuringSQLiteCommit(t, files())
	})
}

// The recipe of docs/fencing.md for unit tests.
func TestSQLite_InMemory(t *testing.T) {
	db, err := sql.Open("sqlite", ":memory:") // modernc.org/sqlite
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	db.SetMaxOpenConns(1) // each connection would have its own database
	guard := fencing.NewSQLGuard(db, fencing.SQLite)
	if err := guard.EnsureSchema(t.Context()); err != nil {
		t.Fatal(err)
	}

	mustExec(t, db, "CREATE TABLE writes (id integer PRIMARY KEY, name text, what text)")
	mutex := fakelock.New(t).Client().Mutex("a", redlock.WithFence(guard))
	err = redlock.Do(t.Context(), mutex, func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		return errors.Join(
			guard.Tx(ctx, "a", lease.Token(), put("a", "current")),
			guard.Check(ctx, "a", lease.Token()+1), // the next holder
			guard.Tx(ctx, "a", lease.Token(), put("a", "stale")),
		)
	})
	if !errors.Is(err, fencing.ErrStale) {
		t.Errorf("got %v, want ErrStale", err)
	}
	store{db, guard}.wantWritten(t, "a", "current")
}

func busyDatabase(t *testing.T, d database) {
	dsn := d.fresh(t)
	s := d.newStoreAt(t, dsn)
	hasty := d.openStore(t, strings.Replace(dsn, busy, "", 1))
	err := s.guard.Tx(t.Context(), "a", 33, func(tx *sql.Tx) error {
		for call, err := range map[string]error{
			"Check": hasty.guard.Check(t.Context(), "a", 34),
			"Tx":    hasty.guard.Tx(t.Context(), "a", 34, put("a", "34")),
		} {
			if err == nil || errors.Is(err, fencing.ErrStale) || !strings.Contains(err.Error(), "locked") {
				t.Errorf("%s: %v, want that the database is locked", call, err)
			}
		}
		return put("a", "33")(tx)
	})
	if err != nil {
		t.Error(err)
	}
	if err := hasty.guard.Tx(t.Context(), "a", 33, put("a", "again")); err != nil {
		t.Error(err)
	}
	s.wantWritten(t, "a", "33", "again")
}
