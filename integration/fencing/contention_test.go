package fencing_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/redquorum/locks/fencing"
)

// retryTx is the loop of docs/fencing.md.
func retryTx(ctx context.Context, guard *fencing.SQLGuard, names []string, token fencing.Token, write func(*sql.Tx) error) error {
	for {
		if err := guard.TxAll(ctx, names, token, write); !fencing.IsConflict(err) {
			return err
		}
	}
}

// The holder of another lock updates a row between the first transaction's read and its write.
func conflictInFunction(t *testing.T, d database) {
	s := d.newStoreAt(t, d.fresh(t)+map[fencing.Dialect]string{fencing.MySQL: "?innodb_snapshot_isolation=ON"}[d.dialect])
	mustExec(t, s.db, "INSERT INTO writes (name, what) VALUES ('a', 'first')")
	guard := s.guard.WithTxOptions(&sql.TxOptions{Isolation: sql.LevelRepeatableRead})
	calls := 0
	err := retryTx(t.Context(), guard, []string{"a"}, 33, func(tx *sql.Tx) error {
		var what string
		if err := tx.QueryRow("SELECT what FROM writes").Scan(&what); err != nil {
			return err
		}
		calls++
		if calls == 1 {
			mustExec(t, s.db, "UPDATE writes SET what = 'second'")
		}
		_, err := tx.Exec("UPDATE writes SET what = '" + what + ", third'")
		return err
	})
	if err != nil || calls != 2 {
		t.Errorf("got %v after %d calls, want success after 2", err, calls)
	}
	s.wantWritten(t, "a", "second, third")
}

// While a transaction has checked "b", another caller checks the new name "a", without waiting for locks.
func gapLocks(t *testing.T, d database) {
	for columns, blocks := range map[string]bool{
		"name varbinary(255) PRIMARY KEY":                                  false,
		"id bigint AUTO_INCREMENT PRIMARY KEY, name varbinary(255) UNIQUE": true,
	} {
		s := d.openStore(t, d.fresh(t)+"?innodb_lock_wait_timeout=0")
		mustExec(t, s.db, "CREATE TABLE fencing_tokens ("+columns+", token bigint NOT NULL)")
		if err := errors.Join(s.guard.EnsureSchema(t.Context()), s.guard.Check(t.Context(), "b", 33)); err != nil {
			t.Fatal(err)
		}
		var other error
		err := s.guard.Tx(t.Context(), "b", 34, func(*sql.Tx) error {
			other = s.guard.Check(t.Context(), "a", 33)
			return nil
		})
		if blocked := other != nil && strings.Contains(other.Error(), "Lock wait"); err != nil || blocked != blocks {
			t.Errorf("%s: got %v, and %v for the other name; want blocked = %v", columns, err, other, blocks)
		}
	}
}
