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

// Dialect is the kind of database behind a SQLGuard.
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

// defaultTable is the table in the statements below. A guard with another table replaces it.
const defaultTable = "fencing_tokens"

// statements are the SQL that a guard sends.
type statements struct {
	create string // creates the table, unless it exists
	raise  string // stores the token if it is higher, and returns the highest if the database can do that
	read   string // returns the highest token, if raise cannot
}

// raise locks the row of the name until the transaction ends, even if the token does not change. If the name is new,
// others wait too.
var dialects = map[Dialect]statements{
	PostgreSQL: {
		// If two sessions create the same table at once, one of them may fail. So they take turns.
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
		// Text would ignore case, accents and spaces at the end. 3072 bytes is the maximum length of a key.
		create: `
CREATE TABLE IF NOT EXISTS fencing_tokens (name varbinary(3072) PRIMARY KEY, token bigint NOT NULL) ENGINE=InnoDB
`,
		raise: `INSERT INTO fencing_tokens (name, token) VALUES (?, ?)
ON DUPLICATE KEY UPDATE token = greatest(token, VALUES(token))`,
		// Without FOR UPDATE, a transaction that has read before would see an old token. LAST_INSERT_ID would return the
		// token too, but hide that the server has cut off a long name, as it does without strict mode.
		read: `SELECT token FROM fencing_tokens WHERE name = ? FOR UPDATE`,
	},
}

// validTableName matches names that need no quotes. PostgreSQL cuts names off after 63 bytes, so two tables could become
// one.
var validTableName = regexp.MustCompile(`^([A-Za-z_]\w{0,62}\.)?[A-Za-z_]\w{0,62}$`)

// SQLGuard is a Guard that keeps its tokens in a table of your SQL database, next to the data that they protect. It is
// safe for concurrent use, by any number of processes.
//
// The table has one row for each name, and never deletes it: without the row, an old token would be accepted.
//
// SQLite has one writer at a time. Set a busy timeout (PRAGMA busy_timeout), so that the others wait. Otherwise their
// checks fail at once with an error of the driver.
type SQLGuard struct {
	db        *sql.DB
	dialect   Dialect
	table     string
	txOptions *sql.TxOptions
}

var _ Guard = (*SQLGuard)(nil)

// NewSQLGuard returns a guard that uses db, which stays yours. It does no I/O. Create the table before the first check:
// see EnsureSchema. If the dialect is unknown, the methods of the guard return an error. db may be nil if you only use
// CheckTx.
func NewSQLGuard(db *sql.DB, d Dialect) *SQLGuard {
	return &SQLGuard{db: db, dialect: d, table: defaultTable}
}

// WithTable returns a copy of the guard that uses another table than fencing_tokens. Services with different masters or
// key prefixes need different tables, as their tokens cannot be compared. A new table knows no tokens yet.
//
// The name may have letters, digits and underscores, and a schema in front: "billing_tokens", "billing.tokens". With
// any other name, the methods of the guard return an error.
func (g *SQLGuard) WithTable(name string) *SQLGuard {
	clone := *g
	clone.table = name
	return &clone
}

// WithTxOptions returns a copy of the guard whose Tx uses these options, such as an isolation level.
func (g *SQLGuard) WithTxOptions(opts *sql.TxOptions) *SQLGuard {
	clone := *g
	clone.txOptions = opts
	return &clone
}

// EnsureSchema creates the guard's table, unless it exists. You can call it at every start, also from several processes
// at once. It needs the right to create tables. If your migrations create tables, let them create this one too: see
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

// Check accepts t unless a higher token was accepted for name: see Guard. A newer holder may come between the check and
// your write. To do both in one step, use Tx or CheckTx.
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

// Tx checks t and calls fn in one transaction. It commits if fn returns nil.
//
// If Tx returns nil, all that fn wrote is there, and t was still the highest token of name. Everybody else who checks
// name waits until the transaction has ended.
//
// If Tx returns an error, nothing was written, and t is not remembered. The same is true if fn panics. The error
// matches ErrStale if a higher token was seen; then fn was not called. Errors of fn are returned as they are. There is
// one exception: if the commit itself fails, the database may have carried it out or not. Find out which before you
// write again.
//
// fn must not end the transaction, and must not check the same name, or it waits for itself. Keep it short. If the
// process is paused inside of fn, the next holder waits until the database ends the session. Set
// idle_in_transaction_session_timeout for PostgreSQL and idle_transaction_timeout for MariaDB. SQLite waits for ever.
//
// The default isolation level of the database is enough. WithTxOptions sets another. If a check had to wait, it may
// fail with SQLSTATE 40001. Then try again. This happens on PostgreSQL with a stricter level than READ COMMITTED. On
// MySQL it happens if several wait for a new name, and the first of them rolls back.
func (g *SQLGuard) Tx(ctx context.Context, name string, t Token, fn func(*sql.Tx) error) error {
	if err := checkArgs(ctx, name, t); err != nil {
		return err
	}
	tx, err := g.db.BeginTx(ctx, g.txOptions)
	if err != nil {
		return uncheckedError(name, t, err)
	}
	defer func() { _ = tx.Rollback() }() // does nothing after a commit
	if err := g.check(ctx, name, t, drainingQuery(ctx, tx)); err != nil {
		return err
	}
	if err := fn(tx); err != nil {
		return err
	}
	if err := tx.Commit(); err != nil {
		if errors.Is(err, sql.ErrTxDone) && ctx.Err() != nil {
			err = ctx.Err() // the transaction was rolled back for this reason
		}
		return fmt.Errorf("fencing: %q: commit with token %d: %w", name, t, err)
	}
	return nil
}

// CheckTx checks t in a transaction that you have already begun. Pass the method of the transaction that queries one
// row:
//
//	fencing.CheckTx(ctx, guard, tx.QueryRowContext, name, token)                    // database/sql, sqlx
//	fencing.CheckTx(ctx, guard, tx.Statement.ConnPool.QueryRowContext, name, token) // GORM
//	fencing.CheckTx(ctx, guard, tx.QueryRow, name, token)                           // pgx, river
//
// Check first, then read. The check may wait for an earlier holder, so all that you have read before it is out of date.
// Under REPEATABLE READ, the default of MySQL, all that you read after it is out of date too. PostgreSQL then fails the
// check with SQLSTATE 40001.
//
// If CheckTx returns nil, t is the highest token of name, and everybody else who checks name waits until your
// transaction ends. The guard remembers t if you commit. If CheckTx returns an error, roll back. The errors are those
// of Guard.Check, and Tx says when to try again.
func CheckTx[Row interface{ Scan(dest ...any) error }](
	ctx context.Context, g *SQLGuard, queryRow func(ctx context.Context, query string, args ...any) Row, name string, t Token,
) error {
	return g.check(ctx, name, t, func(query string, args ...any) (highest Token, err error) {
		err = queryRow(ctx, query, args...).Scan(&highest)
		if errors.Is(err, sql.ErrNoRows) {
			return 0, nil
		}
		return highest, err
	})
}

// tokenQuery runs a statement and returns the token in its row, or 0 if there is no row.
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

// drainingQuery asks a *sql.DB or a *sql.Tx, and reads the answer to its end. Outside of a transaction, only this commits
// the statement.
func drainingQuery(ctx context.Context, db interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}) tokenQuery {
	return func(query string, args ...any) (t Token, _ error) {
		rows, err := db.QueryContext(ctx, query, args...)
		if err != nil {
			return 0, err
		}
		defer func() { _ = rows.Close() }() // Err has returned the error
		for rows.Next() {
			if err := rows.Scan(&t); err != nil {
				return 0, err
			}
		}
		return t, rows.Err()
	}
}

func (g *SQLGuard) statements() (statements, error) {
	s, ok := dialects[g.dialect]
	if !ok {
		return s, invalidf("%d is not a dialect: use PostgreSQL, SQLite or MySQL", g.dialect)
	}
	if !validTableName.MatchString(g.table) {
		return s, invalidf("%q cannot be the name of the table: use up to 63 letters, digits and underscores, as in billing_tokens", g.table)
	}
	for _, statement := range []*string{&s.create, &s.raise, &s.read} {
		*statement = strings.ReplaceAll(*statement, defaultTable, g.table)
	}
	return s, nil
}
