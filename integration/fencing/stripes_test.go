package fencing_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

// stripe, transfer and statement are the recipe "Stop the writers" of docs/recipes.md.
func stripe(account uint) string { return fmt.Sprint("{ledger}:", account%64) }

func transfer(ctx context.Context, client *redlock.Client, guard *fencing.SQLGuard, from, to uint, write func(*sql.Tx) error) error {
	pair := client.Group([]string{stripe(from), stripe(to)}, redlock.WithFair(true))
	return redlock.Do(ctx, pair, func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		return guard.TxAll(ctx, lease.Names(), lease.Token(), write)
	})
}

func statement(ctx context.Context, client *redlock.Client, guard *fencing.SQLGuard, read func(context.Context) (int, error)) error {
	var names []string
	for i := range uint(64) {
		names = append(names, stripe(i))
	}
	all := client.Group(names, redlock.WithFair(true), redlock.WithFence(guard))
	return redlock.Do(ctx, all, func(ctx context.Context) error {
		total, err := read(ctx)
		if err != nil {
			return err
		}
		lease, _ := redlock.FromContext(ctx)
		return guard.TxAll(ctx, lease.Names(), lease.Token(), publish(total))
	})
}

func publish(total int) func(*sql.Tx) error { return put("statement", fmt.Sprint(total)) }

// A ledger has 128 accounts, whose balances add up to 0.
type ledger struct {
	store
	dsn    string
	client *redlock.Client
}

func newLedger(t *testing.T, d database) ledger {
	dsn := d.fresh(t)
	s := d.newStoreAt(t, dsn)
	mustExec(t, s.db, "CREATE TABLE accounts AS SELECT id, 0 AS balance FROM generate_series(0, 127) id")
	// Without renewals, a holder does not notice that it has been evicted, just like one that was paused.
	fake := fakelock.New(t, fakelock.WithClientOptions(redlock.WithTTL(time.Hour), redlock.WithNodeTimeout(time.Minute)))
	return ledger{s, dsn, fake.Client()}
}

func move(from, to uint) func(*sql.Tx) error {
	return func(tx *sql.Tx) error {
		_, err := tx.Exec("UPDATE accounts SET balance = balance - (id = $1)::int + (id = $2)::int WHERE id IN ($1, $2)", from, to)
		return err
	}
}

// sum adds up the even accounts and then the odd ones, and calls between after the first query.
func (l ledger) sum(between func()) func(context.Context) (int, error) {
	return func(ctx context.Context) (int, error) {
		const query = "SELECT sum(balance) FROM accounts WHERE id % 2 = $1"
		var even, odd int
		evenErr := l.db.QueryRowContext(ctx, query, 0).Scan(&even)
		between()
		oddErr := l.db.QueryRowContext(ctx, query, 1).Scan(&odd)
		return even + odd, errors.Join(evenErr, oddErr)
	}
}

// evict takes two stripes away from their holder without telling it.
func (l ledger) evict(t *testing.T, a, b uint) {
	t.Helper()
	pair := l.client.Group([]string{stripe(a), stripe(b)})
	status, err := pair.Inspect(t.Context())
	if err != nil || len(status.Holders) != 1 {
		t.Fatalf("got %+v, want one holder: %v", status, err)
	}
	locktest.WantErr(t, pair.ForceRelease(t.Context(), status.Holders[0].ID), nil)
}

// The transfer has its lock, but waits for a connection until the statement is half done.
func staleTransfer(t *testing.T, d database) {
	l := newLedger(t, d)
	worker := d.openStore(t, l.dsn)
	worker.db.SetMaxOpenConns(1)
	occupying, result := begin(t, worker.db), make(chan error, 1)
	go func() { result <- transfer(t.Context(), l.client, worker.guard, 0, 1, move(0, 1)) }()
	redistest.Eventually(t, "the transfer waits", func() bool { return worker.db.Stats().WaitCount > 0 })
	l.evict(t, 0, 1)
	locktest.WantErr(t, statement(t.Context(), l.client, l.guard, l.sum(func() {
		_ = occupying.Rollback()
		locktest.WantErr(t, <-result, fencing.ErrStale)
	})), nil)
	l.wantWritten(t, "statement", "0")
}

func staleStatement(t *testing.T, d database) {
	l := newLedger(t, d)
	locktest.WantErr(t, statement(t.Context(), l.client, l.guard, l.sum(func() {
		l.evict(t, 0, 1)
		locktest.WantErr(t, transfer(t.Context(), l.client, l.guard, 0, 1, move(0, 1)), nil)
	})), fencing.ErrStale)
	l.wantWritten(t, "statement")
}

// The transfers go on until the statements are done, so these must not starve. Some have one stripe for both accounts.
func statementsAmongTransfers(t *testing.T, d database) {
	l := newLedger(t, d)
	running, stop := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	for worker := range uint(4) {
		workers.Go(func() {
			for i := uint(0); i == 0 || running.Err() == nil; i++ {
				from, to := (worker+i)%128, (worker+2*i+64)%128
				if err := transfer(t.Context(), l.client, l.guard, from, to, move(from, to)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range 3 {
		if err := statement(t.Context(), l.client, l.guard, l.sum(func() {})); err != nil {
			t.Error(err)
		}
	}
	stop()
	workers.Wait()
	l.wantWritten(t, "statement", "0", "0", "0")
}
