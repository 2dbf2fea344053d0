package fencing_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
)

// database answers every query with the rows that it was given, and writes down what it was asked. The statements
// themselves are tried on real databases, in the module integration.
type database struct {
	rows      []driver.Value // of one column
	echo      bool           // reply with the token of the query instead of rows
	commitErr error

	mu  sync.Mutex
	log []string
}

func (d *database) open(t *testing.T) *sql.DB {
	db := sql.OpenDB(d)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func (d *database) note(format string, args ...any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.log = append(d.log, fmt.Sprintf(format, args...))
}

// asked returns what the database was asked since the last call.
func (d *database) asked() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	log := strings.Join(d.log, ", ")
	d.log = nil
	return log
}

func (d *database) Connect(context.Context) (driver.Conn, error) {
	d.note("connect")
	return conn{d}, nil
}

func (d *database) Driver() driver.Driver { return nil }

type conn struct{ *database }

func (conn) Prepare(string) (driver.Stmt, error) { return nil, errors.New("not prepared here") }
func (conn) Close() error                        { return nil }

func (c conn) Begin() (driver.Tx, error) {
	c.note("begin")
	return c, nil
}

func (c conn) BeginTx(_ context.Context, opts driver.TxOptions) (driver.Tx, error) {
	if level := sql.IsolationLevel(opts.Isolation); level != sql.LevelDefault {
		c.note("isolate %v", level)
	}
	return c.Begin()
}

func (c conn) Commit() error {
	c.note("commit")
	return c.commitErr
}

func (c conn) Rollback() error {
	c.note("rollback")
	return nil
}

func (c conn) QueryContext(_ context.Context, _ string, args []driver.NamedValue) (driver.Rows, error) {
	c.note("raise %v to %v", args[0].Value, args[1].Value)
	if c.echo {
		return &answer{left: []driver.Value{args[1].Value}}, nil
	}
	return &answer{left: c.rows}, nil
}

type answer struct{ left []driver.Value }

func (*answer) Columns() []string { return []string{"token"} }
func (*answer) Close() error      { return nil }

func (a *answer) Next(row []driver.Value) error {
	if len(a.left) == 0 {
		return io.EOF
	}
	row[0], a.left = a.left[0], a.left[1:]
	if err, failed := row[0].(error); failed {
		return err
	}
	return nil
}
