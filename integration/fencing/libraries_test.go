package fencing_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"

	"entgo.io/ent/dialect"
	entsql "entgo.io/ent/dialect/sql"
	"github.com/jackc/pgx/v5"
	"github.com/jmoiron/sqlx"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/pgdialect"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/redquorum/locks/fencing"
)

// A recipe checks a token and inserts a row in a transaction that a database library has begun.
type recipe struct {
	guard      *fencing.SQLGuard
	name, text string
	token      fencing.Token
	began      func() // is called between the start of the transaction and the check
}

const insertWrite = "INSERT INTO writes (name, what) VALUES ($1, $2)"

func (r recipe) bySQL(ctx context.Context, db *sql.DB) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	r.began()
	if err := fencing.CheckTx(ctx, r.guard, tx.QueryRowContext, r.name, r.token); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, insertWrite, r.name, r.text); err != nil {
		return err
	}
	return tx.Commit()
}

func (r recipe) bySqlx(ctx context.Context, db *sqlx.DB) error {
	tx, err := db.BeginTxx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	r.began()
	if err := fencing.CheckTx(ctx, r.guard, tx.QueryRowContext, r.name, r.token); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, insertWrite, r.name, r.text); err != nil {
		return err
	}
	return tx.Commit()
}

func (r recipe) byPgx(ctx context.Context, conn *pgx.Conn) error {
	return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		r.began()
		if err := fencing.CheckTx(ctx, r.guard, tx.QueryRow, r.name, r.token); err != nil {
			return err // rolls back
		}
		_, err := tx.Exec(ctx, insertWrite, r.name, r.text)
		return err
	})
}

func (r recipe) byGORM(ctx context.Context, db *gorm.DB) error {
	guard, name, text, token := r.guard, r.name, r.text, r.token // as in docs/fencing.md
	return db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
		r.began()
		if err := fencing.CheckTxQuery(ctx, guard, tx.Statement.ConnPool.QueryContext, name, token); err != nil {
			return err // rolls back
		}
		return tx.Exec("INSERT INTO writes (name, what) VALUES (?, ?)", name, text).Error
	})
}

// With the feature sql/execquery, a generated ent.Tx forwards QueryContext to the driver's transaction.
func (r recipe) byEnt(ctx context.Context, driver *entsql.Driver) error {
	begun, err := driver.Tx(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = begun.Rollback() }()
	r.began()
	tx, ok := begun.(entsql.ExecQuerier)
	if !ok {
		return errors.New("the transaction has no QueryContext")
	}
	if err := fencing.CheckTxQuery(ctx, r.guard, tx.QueryContext, r.name, r.token); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, insertWrite, r.name, r.text); err != nil {
		return err
	}
	return begun.Commit()
}

func (r recipe) byBun(ctx context.Context, db *bun.DB) error {
	return db.RunInTx(ctx, nil, func(ctx context.Context, tx bun.Tx) error {
		r.began()
		if err := fencing.CheckTx(ctx, r.guard, tx.Tx.QueryRowContext, r.name, r.token); err != nil {
			return err // rolls back
		}
		_, err := tx.ExecContext(ctx, "INSERT INTO writes (name, what) VALUES (?, ?)", r.name, r.text)
		return err
	})
}

func openGORM(t *testing.T, db *sql.DB, prepare bool) *gorm.DB {
	t.Helper()
	opened, err := gorm.Open(postgres.New(postgres.Config{Conn: db}), &gorm.Config{PrepareStmt: prepare, Logger: logger.Discard})
	if err != nil {
		t.Fatal(err)
	}
	return opened
}

// libraries runs a recipe with each library, on new connections.
var libraries = map[string]func(t *testing.T, dsn string, r recipe) error{
	"database/sql": func(t *testing.T, dsn string, r recipe) error { return r.bySQL(t.Context(), open(t, "pgx", dsn)) },
	"sqlx": func(t *testing.T, dsn string, r recipe) error {
		return r.bySqlx(t.Context(), sqlx.NewDb(open(t, "pgx", dsn), "pgx"))
	},
	"pgx": func(t *testing.T, dsn string, r recipe) error {
		conn, err := pgx.Connect(t.Context(), dsn)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close(t.Context())
		return r.byPgx(t.Context(), conn)
	},
	"GORM": func(t *testing.T, dsn string, r recipe) error {
		return r.byGORM(t.Context(), openGORM(t, open(t, "pgx", dsn), false))
	},
	"GORM with prepared statements": func(t *testing.T, dsn string, r recipe) error {
		return r.byGORM(t.Context(), openGORM(t, open(t, "pgx", dsn), true))
	},
	"ent": func(t *testing.T, dsn string, r recipe) error {
		return r.byEnt(t.Context(), entsql.OpenDB(dialect.Postgres, open(t, "pgx", dsn)))
	},
	"bun": func(t *testing.T, dsn string, r recipe) error {
		return r.byBun(t.Context(), bun.NewDB(open(t, "pgx", dsn), pgdialect.New()))
	},
}

func otherLibraries(t *testing.T, d database) {
	dsn := d.fresh(t)
	s := d.newStoreAt(t, dsn)
	guard := fencing.NewSQLGuard(nil, fencing.PostgreSQL)
	dropConnection := func() { // and wait until the server has closed it
		mustExec(t, s.db, `SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity
			WHERE application_name = 'library' AND state = 'idle in transaction'`)
	}
	for name, run := range libraries {
		t.Run(name, func(t *testing.T) {
			save := func(text string, token fencing.Token, began func()) error {
				return run(t, dsn+" application_name=library", recipe{guard, name, text, token, began})
			}
			if err := save("draft", 33, func() {}); err != nil {
				t.Error(err)
			}
			if err := save("dropped", 35, dropConnection); !isFailedCheck(err) {
				t.Errorf("on a dropped connection: %v, want a failed check that allows a retry", err)
			}
			if err := save("final", 34, func() {}); err != nil {
				t.Error(err)
			}
			if err := save("draft, again", 33, func() {}); !errors.Is(err, fencing.ErrStale) {
				t.Errorf("with a stale token: %v, want ErrStale", err)
			}
			s.wantWritten(t, name, "draft", "final")
		})
	}
}

// isFailedCheck reports whether err is from a check that has neither accepted nor rejected its token.
func isFailedCheck(err error) bool {
	return err != nil && strings.Contains(err.Error(), "not checked") &&
		!errors.Is(err, fencing.ErrStale) && !errors.Is(err, fencing.ErrInvalid)
}

// The guard's table is missing, so the statement cannot be prepared.
func unpreparedByGORM(t *testing.T, d database) {
	s := d.openStore(t, d.fresh(t))
	db := openGORM(t, s.db, true)
	err := recipe{s.guard, "a", "draft", 33, func() {}}.byGORM(t.Context(), db)
	if !isFailedCheck(err) || !strings.Contains(err.Error(), "does not exist") {
		t.Errorf("CheckTxQuery: %v, want the server's error", err)
	}
	err = db.Transaction(func(tx *gorm.DB) error {
		return fencing.CheckTx(t.Context(), s.guard, tx.Statement.ConnPool.QueryRowContext, "a", 33)
	})
	if !isFailedCheck(err) {
		t.Errorf("CheckTx: %v, want a failed check", err)
	}
}
