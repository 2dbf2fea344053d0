package fencing_test

import (
	"context"
	"errors"
	"math"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

// sellWithPool is the recipe of docs/fencing.md.
func sellWithPool(ctx context.Context, client *redlock.Client, pool *pgxpool.Pool) error {
	guard := fencing.NewSQLGuard(stdlib.OpenDBFromPool(pool), fencing.PostgreSQL)
	if err := guard.EnsureSchema(ctx); err != nil {
		return err
	}
	return redlock.Do(ctx, client.Mutex("stock"), func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
			if err := fencing.CheckTx(ctx, guard, tx.QueryRow, "stock", lease.Token()); err != nil {
				return err
			}
			_, err := tx.Exec(ctx, "UPDATE stock SET count = count - 1")
			return err
		})
	})
}

// The database lacks the guard's table, and the pool has no connection to spare.
func pgxPool(t *testing.T, d database) {
	ctx, dsn, client := t.Context(), d.fresh(t), fakelock.New(t).Client()
	s := d.openStore(t, dsn)
	mustExec(t, s.db, "CREATE TABLE stock AS SELECT 10 AS count")
	pool, err := pgxpool.New(ctx, dsn+" pool_max_conns=1")
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Close()
	err = errors.Join(sellWithPool(ctx, client, pool), sellWithPool(ctx, client, pool), s.guard.Check(ctx, "stock", math.MaxInt64))
	if err != nil {
		t.Fatal(err)
	}
	if err := sellWithPool(ctx, client, pool); !errors.Is(err, fencing.ErrStale) {
		t.Errorf("after a later holder: %v, want ErrStale", err)
	}
	var count int
	if err := pool.QueryRow(ctx, "SELECT count FROM stock").Scan(&count); err != nil || count != 8 {
		t.Errorf("%d are left, want 8: %v", count, err)
	}
}
