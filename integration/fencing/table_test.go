package fencing_test

import (
	"database/sql"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/redquorum/locks/fencing"
)

// realToken has the size of the tokens that leases have.
const realToken fencing.Token = 1_800_000_000_000_001

// autoID is the primary key that an ORM adds to a table.
var autoID = map[fencing.Dialect]string{
	fencing.PostgreSQL: "id bigserial PRIMARY KEY",
	fencing.SQLite:     "id integer PRIMARY KEY",
	fencing.MySQL:      "id bigint AUTO_INCREMENT PRIMARY KEY",
}

// checks returns each way to check a token. They all commit it.
func (s store) checks(t *testing.T) map[string]func(string, fencing.Token) error {
	ctx := t.Context()
	return map[string]func(string, fencing.Token) error{
		"Check": func(name string, token fencing.Token) error { return s.guard.Check(ctx, name, token) },
		"CheckAll": func(name string, token fencing.Token) error {
			return s.guard.CheckAll(ctx, []string{name}, token)
		},
		"Tx": func(name string, token fencing.Token) error {
			return s.guard.Tx(ctx, name, token, func(*sql.Tx) error { return nil })
		},
		"CheckTx": func(name string, token fencing.Token) error {
			tx := begin(t, s.db)
			if err := fencing.CheckTx(ctx, s.guard, tx.QueryRowContext, name, token); err != nil {
				return errors.Join(err, tx.Rollback())
			}
			return tx.Commit()
		},
	}
}

func defectiveTables(t *testing.T, d database) {
	type defect struct{ definition, params, want string }
	const key, narrow = "unique key", "(name varchar(99) PRIMARY KEY, token integer)"
	defects := []defect{
		{"(name varchar(99), token bigint)", "", key},
		{"(" + autoID[d.dialect] + ", name varchar(99), token bigint)", "", key},
		{"(name varchar(99), token bigint, PRIMARY KEY (name, token))", "", key},
	}
	if d.dialect != fencing.SQLite { // whose integers all have 64 bits
		defects = append(defects, defect{narrow, "", "64-bit"})
	}
	if d.dialect == fencing.MySQL {
		defects = append(defects, defect{narrow, "?sql_mode=''", "64-bit"})
		for _, engine := range []string{"MyISAM", "Aria", "MEMORY"} {
			definition := "(name varchar(99) PRIMARY KEY, token bigint) ENGINE=" + engine
			defects = append(defects, defect{definition, "", engine})
		}
	}
	for _, defect := range defects {
		s := d.openStore(t, d.fresh(t)+defect.params)
		mustExec(t, s.db, "CREATE TABLE fencing_tokens "+defect.definition)
		wantRefused := func(call string, err error) {
			if !errors.Is(err, fencing.ErrInvalid) || !strings.Contains(err.Error(), defect.want) {
				t.Errorf("%v: %s: %v, want ErrInvalid", defect, call, err)
			}
		}
		for call, check := range s.checks(t) {
			if call == "Check" && strings.Contains(defect.definition, "ENGINE") {
				continue // it needs no transaction
			}
			_ = check(call, realToken) // no token is stale yet
			wantRefused(call, check(call, realToken+1))
			if check(call, realToken-1) == nil {
				t.Errorf("%v: %s accepts a stale token", defect, call)
			}
		}
		wantRefused("EnsureSchema", s.guard.EnsureSchema(t.Context()))
		_ = s.db.Close()
	}
	for _, definition := range []string{
		"(name varchar(99) PRIMARY KEY)", "(name varchar(99) PRIMARY KEY, token float4)",
	} {
		s := d.openStore(t, d.fresh(t))
		mustExec(t, s.db, "CREATE TABLE fencing_tokens "+definition)
		if s.guard.EnsureSchema(t.Context()) == nil && s.guard.Check(t.Context(), "a", realToken) != nil {
			t.Errorf("%s: EnsureSchema accepts a table that does not work", definition)
		}
	}
}

func migratedTables(t *testing.T, d database) {
	for _, definition := range []string{
		"(" + autoID[d.dialect] + ", name varchar(32) UNIQUE, token bigint CHECK (token > 0))",
		"(name varchar(32) PRIMARY KEY, token numeric(20))",
		"(name varchar(32) PRIMARY KEY, token varchar(32))",
	} {
		s := d.openStore(t, d.fresh(t))
		mustExec(t, s.db, "CREATE TABLE fencing_tokens "+definition)
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				if err := s.guard.EnsureSchema(t.Context()); err != nil {
					t.Errorf("%s: %v", definition, err)
				}
			})
		}
		wg.Wait()
		var rows int
		if err := s.db.QueryRow("SELECT count(*) FROM fencing_tokens").Scan(&rows); err != nil || rows != 0 {
			t.Errorf("%s: EnsureSchema left %d rows, %v", definition, rows, err)
		}
		s.wantGuarded(t)
	}
}

func (s store) wantGuarded(t *testing.T) {
	t.Helper()
	for call, check := range s.checks(t) {
		if err := errors.Join(check(call, 9), check(call, realToken), check(call, realToken)); err != nil {
			t.Errorf("%s: %v", call, err)
		}
		if err := check(call, 9); !errors.Is(err, fencing.ErrStale) { // as text, 9 would be the higher one
			t.Errorf("%s: %v, want ErrStale", call, err)
		}
	}
}

func tableBehindView(t *testing.T, d database) {
	s := d.newStore(t)
	mustExec(t, s.db, "CREATE SQL SECURITY INVOKER VIEW tokens AS SELECT * FROM fencing_tokens")
	s.guard = s.guard.WithTable("tokens")
	s.wantGuarded(t)
}

func restrictedRole(t *testing.T, d database) {
	dsn := d.fresh(t)
	admin := d.newStoreAt(t, dsn)
	_, schema, _ := strings.Cut(dsn, "search_path=")
	mustExec(t, admin.db, "CREATE ROLE app LOGIN; GRANT USAGE ON SCHEMA "+schema+" TO app")
	guard := d.openStore(t, dsn+" user=app").guard
	for _, privilege := range []string{"SELECT", "INSERT", "UPDATE"} {
		if err := guard.EnsureSchema(t.Context()); err == nil || !strings.Contains(err.Error(), "denied for table") {
			t.Errorf("without %s: %v", privilege, err)
		}
		mustExec(t, admin.db, "GRANT "+privilege+" ON fencing_tokens TO app")
	}
	if err := guard.EnsureSchema(t.Context()); err != nil {
		t.Error(err)
	}
	err := guard.WithTable("missing").EnsureSchema(t.Context())
	if err == nil || !strings.Contains(err.Error(), "denied for schema") {
		t.Errorf("missing table: %v", err)
	}
}

// Under snapshot isolation, a check fails if the row has changed since its transaction began.
func conflicts(t *testing.T, d database) {
	s := d.newStoreAt(t, d.fresh(t)+map[fencing.Dialect]string{
		fencing.PostgreSQL: " default_transaction_isolation=serializable",
		fencing.MySQL:      "?innodb_snapshot_isolation=ON&tx_isolation='SERIALIZABLE'",
	}[d.dialect])
	checks := s.checks(t)
	delete(checks, "CheckTx")
	for call, check := range checks {
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				for token := range fencing.Token(25) {
					if err := check(call, token+1); err != nil && !errors.Is(err, fencing.ErrStale) {
						t.Errorf("%s: %v", call, err)
						return
					}
				}
			})
		}
		wg.Wait()
	}

	tx, err := s.db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelRepeatableRead})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = tx.Rollback() }()
	var rows int
	err = tx.QueryRow("SELECT count(*) FROM fencing_tokens").Scan(&rows) // fixes the snapshot
	if err := errors.Join(err, s.guard.Check(t.Context(), "Tx", 33)); err != nil {
		t.Fatal(err)
	}
	err = fencing.CheckTx(t.Context(), s.guard, tx.QueryRowContext, "Tx", 34)
	if !errors.Is(err, fencing.ErrConflict) {
		t.Errorf("CheckTx: %v, want ErrConflict", err)
	}
}
