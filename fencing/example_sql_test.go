package fencing_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"

	"github.com/redquorum/locks/fencing"
)

// SaveReport writes a report if no later holder of the lock with its name has written.
func SaveReport(ctx context.Context, guard *fencing.SQLGuard, name, text string, token fencing.Token) error {
	return guard.Tx(ctx, name, token, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "UPDATE reports SET text = $1 WHERE name = $2", text, name)
		return err
	})
}

// The token comes from Lease.Token in package redlock.
func ExampleSQLGuard_Tx() {
	ctx := context.Background()
	var db *sql.DB // from sql.Open, with the driver of your choice
	var token fencing.Token

	guard := fencing.NewSQLGuard(db, fencing.PostgreSQL)
	if err := guard.EnsureSchema(ctx); err != nil { // once, at the start
		return
	}
	_ = SaveReport(ctx, guard, "report", "final", token) // matches fencing.ErrStale if a later holder was there
}

// Fence a write under every name of a lock. The arguments come from Lease.Names and Lease.Token in package redlock.
func ExampleSQLGuard_TxAll() {
	db := sql.OpenDB(&fakeDB{rows: []driver.Value{int64(34)}}) // stands in for a database that has seen token 34
	defer db.Close()
	guard := fencing.NewSQLGuard(db, fencing.PostgreSQL)

	for _, token := range []fencing.Token{34, 33} {
		err := guard.TxAll(context.Background(), []string{"seat:1A", "seat:1B"}, token, func(*sql.Tx) error {
			fmt.Println("swapping the seats with token", token)
			return nil
		})
		if err != nil {
			fmt.Println(err)
		}
	}
	// Output:
	// swapping the seats with token 34
	// fencing: stale token: "seat:1A": 33 is lower than 34, the highest seen
}

// Check the token first in a transaction that the caller, or its database library, has begun.
func ExampleCheckTxQuery() {
	ctx := context.Background()
	db := sql.OpenDB(&fakeDB{rows: []driver.Value{int64(34)}}) // stands in for a database that has seen token 34
	defer db.Close()
	guard := fencing.NewSQLGuard(nil, fencing.PostgreSQL)

	save := func(token fencing.Token) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }()
		if err := fencing.CheckTxQuery(ctx, guard, tx.QueryContext, "report", token); err != nil {
			return err
		}
		// Read and write here.
		return tx.Commit()
	}
	fmt.Println(save(34))
	fmt.Println(save(33))
	// Output:
	// <nil>
	// fencing: stale token: "report": 33 is lower than 34, the highest seen
}

// Repeat a transaction until it has no conflict. The function must have no effects outside the database.
func ExampleIsConflict() {
	ctx := context.Background()
	db := sql.OpenDB(&fakeDB{echo: true}) // stands in for a database
	defer db.Close()
	guard := fencing.NewSQLGuard(db, fencing.PostgreSQL)

	calls := 0
	write := func(*sql.Tx) error {
		calls++
		if calls == 1 {
			return stateError("40001") // the driver's error for a serialization failure
		}
		return nil
	}
	err := guard.Tx(ctx, "report", 34, write)
	for fencing.IsConflict(err) {
		err = guard.Tx(ctx, "report", 34, write)
	}
	fmt.Println(calls, err)
	// Output: 2 <nil>
}
