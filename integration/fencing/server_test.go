package fencing_test

import (
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// testServer has more tests, for databases that have their own server.
func testServer(t *testing.T, d database) {
	for name, test := range map[string]func(*testing.T, database){
		"a transaction that is paused gives way when the server ends it": pausedTransaction,
		"a transaction that has read before is refused too":              readBefore,
		"all isolation levels keep the order":                            isolationLevels,
		"the table may be in another schema":                             otherSchema,
		"the tokens of old leases can be told by their time":             forgetOld,
		"a conflict is repeated or reported as one":                      conflicts,
		"a conflict in the function is recognized":                       conflictInFunction,
		"a fault at the commit is reported truthfully":                   faultAtCommit,
		"a function that looks for its own write pays once":              repeatedPayment,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, d)
		})
	}
}

// awaitBlockedChecks returns once the server shows that n checks wait for a transaction on the guard's table in db.
func (d database) awaitBlockedChecks(t *testing.T, db *sql.DB, n int) {
	t.Helper()
	query := map[fencing.Dialect]string{
		fencing.PostgreSQL: `SELECT count(DISTINCT pid) FROM pg_locks
			WHERE relation = 'fencing_tokens'::regclass AND pg_blocking_pids(pid) <> '{}'`,
		// innodb_trx would show the wait itself, but is not refreshed while it is polled.
		fencing.MySQL: `SELECT count(*) FROM information_schema.processlist
			WHERE db = database() AND info LIKE 'INSERT INTO fencing_tokens%'`,
	}[d.dialect]
	redistest.Eventually(t, "the checks wait", func() bool {
		var blocked int
		if err := db.QueryRowContext(t.Context(), query).Scan(&blocked); err != nil {
			t.Fatal(err)
		}
		return blocked == n
	})
}

// 33 stands still inside its transaction, like a paused process.
func pausedTransaction(t *testing.T, d database) {
	limit := map[fencing.Dialect]string{
		fencing.PostgreSQL: "SET idle_in_transaction_session_timeout = 100", // ms
		fencing.MySQL:      "SET idle_transaction_timeout = 1",              // s
	}[d.dialect]
	s := d.newStore(t)
	err := s.guard.Tx(t.Context(), "a", 33, func(tx *sql.Tx) error {
		if err := put("a", "33")(tx); err != nil {
			return err
		}
		if _, err := tx.Exec(limit); err != nil {
			return err
		}
		if err := s.guard.Tx(t.Context(), "a", 34, put("a", "34")); err != nil {
			t.Error(err)
		}
		return nil
	})
	if err == nil {
		t.Error("33 was told that it has written")
	}
	s.wantWritten(t, "a", "34")
}

// wantFrozenTransactionEnded checks that the idle timeout of service frees its successor, and spares the transactions of other.
func wantFrozenTransactionEnded(t *testing.T, service, other store) {
	t.Helper()
	idle := begin(t, other.db)
	err := service.guard.TxAll(t.Context(), []string{"a"}, 33, func(tx *sql.Tx) error {
		return errors.Join(put("a", "33")(tx), other.guard.Tx(t.Context(), "a", 34, put("a", "34")))
	})
	if err == nil {
		t.Error("33 was told that it has written")
	}
	other.wantWritten(t, "a", "34")
	if err := idle.Commit(); err != nil {
		t.Errorf("the transaction of another service: %v", err)
	}
}

// The transaction of 33 may go on seeing 33 as the highest token.
func readBefore(t *testing.T, d database) {
	s := d.newStore(t)
	if err := s.guard.Check(t.Context(), "a", 33); err != nil {
		t.Fatal(err)
	}
	tx := begin(t, s.db)
	var highest fencing.Token
	if err := tx.QueryRow("SELECT token FROM fencing_tokens").Scan(&highest); err != nil || highest != 33 {
		t.Fatal(highest, err)
	}
	if err := s.guard.Check(t.Context(), "a", 34); err != nil {
		t.Fatal(err)
	}
	if err := fencing.CheckTx(t.Context(), s.guard, tx.QueryRowContext, "a", 33); err == nil {
		t.Error("33 was accepted after 34")
	}
}

func isolationLevels(t *testing.T, d database) {
	for _, level := range []sql.IsolationLevel{sql.LevelReadCommitted, sql.LevelRepeatableRead, sql.LevelSerializable} {
		s := d.newStore(t)
		s.guard = s.guard.WithTxOptions(&sql.TxOptions{Isolation: level})
		writeMany(t, s, func(err error) {
			// Tx repeats the check, but not the function. PostgreSQL can find a conflict there or at the commit.
			if d.dialect != fencing.PostgreSQL || !strings.Contains(err.Error(), "40001") {
				t.Errorf("%v: %v", level, err)
			}
		})
	}
}

func otherSchema(t *testing.T, d database) {
	s := d.newStore(t)
	mustExec(t, s.db, "CREATE SCHEMA billing")
	guard := s.guard.WithTable("billing.tokens")
	if err := guard.EnsureSchema(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := guard.Check(t.Context(), "a", 34); err != nil {
		t.Error(err)
	}
	mustExec(t, s.db, "DELETE FROM billing.tokens WHERE token = 34")
	if err := guard.Check(t.Context(), "a", 33); err != nil {
		t.Errorf("the token was not in billing.tokens: %v", err)
	}
}

func forgetOld(t *testing.T, d database) {
	s := d.newStore(t)
	client, err := redlock.Open(redistest.URLs(redistest.Start(t, 1)))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	lease, err := client.Mutex("new").Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	const month = fencing.Token(30 * 24 * time.Hour / time.Microsecond)
	for name, token := range map[string]fencing.Token{"new": lease.Token(), "old": lease.Token() - month - 60e6} {
		if err := s.guard.Check(t.Context(), name, token); err != nil {
			t.Fatal(err)
		}
	}
	mustExec(t, s.db, map[fencing.Dialect]string{
		fencing.PostgreSQL: `
			DELETE FROM fencing_tokens WHERE token < extract(epoch FROM now() - interval '30 days') * 1000000
		`,
		fencing.MySQL: `
			DELETE FROM fencing_tokens WHERE token < unix_timestamp(now() - interval 30 day) * 1000000
		`,
	}[d.dialect])
	if err := s.guard.Check(t.Context(), "new", 1); !errors.Is(err, fencing.ErrStale) {
		t.Errorf("new: %v, want ErrStale", err)
	}
	if err := s.guard.Check(t.Context(), "old", 1); err != nil {
		t.Errorf("old: %v", err)
	}
}
