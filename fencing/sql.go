package fencing

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// Dialect identifies the SQL dialect of a [SQLGuard].
type Dialect int

const (
	// PostgreSQL is PostgreSQL 9.5 or newer. It cannot store names with NUL or invalid UTF-8; checking one fails
	// with [ErrInvalid].
	PostgreSQL Dialect = iota + 1
	// SQLite is SQLite 3.35 or newer.
	SQLite
	// MySQL is MySQL 5.7 or newer, and MariaDB 10.2 or newer.
	MySQL
)

// defaultTable is the table name used in dialects. SQLGuard.statements substitutes the configured name.
const defaultTable = "fencing_tokens"

// statements holds the SQL for one dialect.
type statements struct {
	create string // creates the table if it does not exist
	raise  string // stores the token if it is higher, and returns the highest if the dialect supports it
	read   string // returns the highest token, if raise cannot
}

// In every dialect, raise locks the name's row until the transaction ends, even if the row is new or unchanged.
var dialects = map[Dialect]statements{
	PostgreSQL: {
		// Concurrent CREATE TABLE IF NOT EXISTS statements can fail, so an advisory lock serializes them.
		create: `DO $$ BEGIN
	PERFORM pg_advisory_xact_lock(hashtext('fencing_tokens'));
	CREATE TABLE IF NOT EXISTS fencing_tokens (name text PRIMARY KEY, token bigint NOT NULL);
END $$`,
		raise: `INSERT INTO fencing_tokens AS seen (name, token) VALUES ($1, $2)
ON CONFLICT (name) DO UPDATE SET token = greatest(seen.token, excluded.token) RETURNING token`,
	},
	SQLite: {
		create: `CREATE TABLE IF NOT EXISTS fencing_tokens (name text NOT NULL PRIMARY KEY, token integer NOT NULL)`,
		raise: `INSERT INTO fencing_tokens AS seen (name, token) VALUES (?, ?)
ON CONFLICT (name) DO UPDATE SET token = max(seen.token, excluded.token) RETURNING token`,
	},
	MySQL: {
		// A text column would ignore case, accents and trailing spaces. InnoDB limits keys to 3072 bytes.
		create: `
CREATE TABLE IF NOT EXISTS fencing_tokens (name varbinary(3072) PRIMARY KEY, token bigint NOT NULL) ENGINE=InnoDB
`,
		raise: `INSERT INTO fencing_tokens (name, token) VALUES (?, ?)
ON DUPLICATE KEY UPDATE token = greatest(token, VALUES(token))`,
		// Without FOR UPDATE, a transaction could read a stale token from its snapshot. LAST_INSERT_ID would also
		// return the token, but would hide the silent truncation of long names outside strict mode.
		read: `SELECT token FROM fencing_tokens WHERE name = ? FOR UPDATE`,
	},
}

// validTableName matches identifiers that need no quoting. PostgreSQL truncates identifiers to 63 bytes, so longer
// names could collide.
var validTableName = regexp.MustCompile(`^([A-Za-z_]\w{0,62}\.)?[A-Za-z_]\w{0,62}$`)

// SQLGuard is a [Guard] that stores tokens in a SQL table, next to the data they protect. It is safe for concurrent use
// by any number of goroutines and processes.
//
// The table has one row per name. Rows are never deleted, since a missing row would admit a stale token.
//
// SQLite allows one writer at a time. Set PRAGMA busy_timeout, or concurrent checks fail immediately with a driver
// error.
type SQLGuard struct {
	db        *sql.DB
	dialect   Dialect
	table     string
	txOptions *sql.TxOptions
}

var _ Guard = (*SQLGuard)(nil)

// NewSQLGuard returns a guard backed by db. It does no I/O and does not take ownership of db, which may be nil if the
// guard is used only with [CheckTx]. The table must exist before the first check; see [SQLGuard.EnsureSchema]. If the
// dialect is unknown, the guard's operations fail with [ErrInvalid].
func NewSQLGuard(db *sql.DB, d Dialect) *SQLGuard {
	return &SQLGuard{db: db, dialect: d, table: defaultTable}
}

// WithTable returns a copy of g that uses the named table instead of fencing_tokens. Tokens are not carried over.
// Services with different masters or key prefixes need separate tables, because their tokens are not comparable.
//
// The name consists of letters, digits and underscores, and may be schema-qualified: "billing_tokens",
// "billing.tokens". With any other name, the guard's operations fail with [ErrInvalid].
func (g *SQLGuard) WithTable(name string) *SQLGuard {
	clone := *g
	clone.table = name
	return &clone
}

// WithTxOptions returns a copy of g whose [SQLGuard.Tx] begins transactions with opts.
func (g *SQLGuard) WithTxOptions(opts *sql.TxOptions) *SQLGuard {
	clone := *g
	clone.txOptions = opts
	return &clone
}

// EnsureSchema creates the guard's table if it does not exist. It may be called at every startup, by several processes
// concurrently, and requires permission to create tables. To create the table in a migration instead, see
// docs/fencing.md.
func (g *SQLGuard) EnsureSchema(ctx context.Context) error {
	s, err := g.statements()
	if err != nil {
		return err
	}
	if _, err := g.db.ExecContext(ctx, s.create); err != nil {
		return fmt.Errorf("fencing: table %s: %w", g.table, err)
	}
	return nil
}

// Check implements [Guard]. A newer holder may write between the check and the caller's write; use [SQLGuard.Tx] or
// [CheckTx] to make the two atomic.
func (g *SQLGuard) Check(ctx context.Context, name string, t Token) error {
	return g.check(ctx, name, t, drainingQuery(ctx, g.db))
}

// CheckAll is like [SQLGuard.Check] for several names, in one transaction. It returns nil if t was accepted for every
// name. Otherwise it returns the first error and records t for none, except that a failed commit may have taken effect.
// Rows are locked in sorted order, so concurrent calls may list their names in any order.
func (g *SQLGuard) CheckAll(ctx context.Context, names []string, t Token) error {
	if len(names) == 0 {
		return nil
	}
	names = slices.Sorted(slices.Values(names))
	// As in Check, the default isolation level applies. A stricter one would only add serialization failures.
	return g.WithTxOptions(nil).Tx(ctx, names[0], t, func(tx *sql.Tx) error {
		for _, name := range names[1:] {
			if err := g.check(ctx, name, t, drainingQuery(ctx, tx)); err != nil {
				return err
			}
		}
		return nil
	})
}

// Tx checks t and calls fn in one transaction, which it commits if fn returns nil. Other checks of name block until the
// transaction ends, so a nil result means that fn's writes were committed while t was the highest token.
//
// If a higher token was seen, fn is not called and the error matches [ErrStale]. An error from fn is returned
// unchanged. After an error or a panic, nothing is written and t is not recorded, with one exception: a failed commit
// may have taken effect, and the caller must determine whether it did before writing again.
//
// fn must not end the transaction or check the same name, which would deadlock. It should be brief: if the process
// pauses inside fn, the next holder blocks until the database ends the session. Bound that with
// idle_in_transaction_session_timeout on PostgreSQL or idle_transaction_timeout on MariaDB. SQLite has no such limit.
//
// The default isolation level is sufficient; [SQLGuard.WithTxOptions] selects another. A check that had to wait may
// fail with SQLSTATE 40001 and should then be retried. This happens on PostgreSQL above READ COMMITTED, and on MySQL
// when several transactions wait for a new name and the first rolls back.
func (g *SQLGuard) Tx(ctx context.Context, name string, t Token, fn func(*sql.Tx) error) error {
	if err := checkArgs(ctx, name, t); err != nil {
		return err
	}
	tx, err := g.db.BeginTx(ctx, g.txOptions)
	if err != nil {
		return uncheckedError(name, t, err)
	}
	defer func() { _ = tx.Rollback() }() // no-op after a commit
	if err := g.check(ctx, name, t, drainingQuery(ctx, tx)); err != nil {
		return err
	}
	if err := fn(tx); err != nil {
		return err
	}
	if err := tx.Commit(); err != nil {
		if errors.Is(err, sql.ErrTxDone) && ctx.Err() != nil {
			err = ctx.Err() // the cause of the rollback
		}
		return fmt.Errorf("fencing: %q: commit with token %d: %w", name, t, err)
	}
	return nil
}

// CheckTx checks t within an existing transaction. queryRow is the transaction's single-row query method:
//
//	fencing.CheckTx(ctx, guard, tx.QueryRowContext, name, token)                    // database/sql, sqlx
//	fencing.CheckTx(ctx, guard, tx.Statement.ConnPool.QueryRowContext, name, token) // GORM
//	fencing.CheckTx(ctx, guard, tx.QueryRow, name, token)                           // pgx, river
//
// Call CheckTx before any read. The check may wait for an earlier holder, which makes preceding reads stale. Under
// REPEATABLE READ, the MySQL default, a preceding read fixes the snapshot and makes later reads stale too; PostgreSQL
// fails the check with SQLSTATE 40001 instead.
//
// If CheckTx returns nil, t is the highest token for name and is recorded on commit; other checks of name block until
// the transaction ends. Otherwise the caller must roll back. See [Guard] for the errors and [SQLGuard.Tx] for when to
// retry.
func CheckTx[Row interface{ Scan(dest ...any) error }](
	ctx context.Context, g *SQLGuard, queryRow func(ctx context.Context, query string, args ...any) Row,
	name string, t Token,
) error {
	return g.check(ctx, name, t, func(query string, args ...any) (highest Token, err error) {
		err = queryRow(ctx, query, args...).Scan(&highest)
		if errors.Is(err, sql.ErrNoRows) {
			return 0, nil
		}
		return highest, err
	})
}

// A tokenQuery runs a statement and returns the token it selects, or 0 if there is no row.
type tokenQuery func(query string, args ...any) (Token, error)

func (g *SQLGuard) check(ctx context.Context, name string, t Token, queryToken tokenQuery) error {
	if err := checkArgs(ctx, name, t); err != nil {
		return err
	}
	s, err := g.statements()
	if err != nil {
		return err
	}
	if g.dialect == PostgreSQL && (strings.ContainsRune(name, 0) || !utf8.ValidString(name)) {
		return invalidf("%q: PostgreSQL cannot store a name with NUL or invalid UTF-8: encode it, such as in hex", name)
	}
	highest, err := queryToken(s.raise, name, int64(t))
	if err == nil && s.read != "" {
		highest, err = queryToken(s.read, name)
	}
	if err != nil {
		return uncheckedError(name, t, err)
	}
	return compareTokens(name, t, highest)
}

// querier is a *sql.DB or a *sql.Tx.
type querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// drainingQuery returns a tokenQuery that reads each result to the end. Outside a transaction, the statement does not
// commit until then.
func drainingQuery(ctx context.Context, db querier) tokenQuery {
	return func(query string, args ...any) (t Token, _ error) {
		rows, err := db.QueryContext(ctx, query, args...)
		if err != nil {
			return 0, err
		}
		defer func() { _ = rows.Close() }() // rows.Err reports any failure
		for rows.Next() {
			if err := rows.Scan(&t); err != nil {
				return 0, err
			}
		}
		return t, rows.Err()
	}
}

// statements validates the configuration and returns the SQL for the guard's dialect and table.
func (g *SQLGuard) statements() (statements, error) {
	s, ok := dialects[g.dialect]
	if !ok {
		return s, invalidf("%d is not a dialect: use PostgreSQL, SQLite or MySQL", g.dialect)
	}
	if !validTableName.MatchString(g.table) {
		return s, invalidf("%q cannot be the name of the table: "+
			"use up to 63 letters, digits and underscores, as in billing_tokens", g.table)
	}
	for _, statement := range []*string{&s.create, &s.raise, &s.read} {
		*statement = strings.ReplaceAll(*statement, defaultTable, g.table)
	}
	return s, nil
}
