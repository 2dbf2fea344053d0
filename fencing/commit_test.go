package fencing_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/testsupport/locktest"
)

func TestSQLGuard_TxReportsFailedCommit(t *testing.T) {
	for cause, wantUnknown := range map[error]bool{
		errTest:             true,
		context.Canceled:    true,
		sql.ErrTxDone:       true, // without a cancellation, only the function can have ended it
		stateError("22003"): true, // it says nothing about the guard's table
		errors.New("Error 3101 (HY000): Plugin instructed the server to rollback the current transaction"): true,

		stateError("23505"): false,
		stateError("40001"): false,
		errors.New("Error 1213 (40001): Deadlock found"): false,
	} {
		d := &fakeDB{echo: true, commitErr: cause}
		err := fencing.NewSQLGuard(d.open(t), fencing.PostgreSQL).Tx(t.Context(), "a", 7, writeNothing)
		if !errors.Is(err, cause) || errors.Is(err, fencing.ErrCommitUnknown) != wantUnknown {
			t.Errorf("got %v, want %v with an unknown outcome: %t", err, cause, wantUnknown)
		}
		if errors.Is(err, fencing.ErrStale) || errors.Is(err, fencing.ErrInvalid) {
			t.Errorf("got %v, want an error that allows a retry", err)
		}
	}
}

// On cancellation, database/sql rolls back and Commit reports only ErrTxDone. No commit has been sent.
func TestSQLGuard_TxReportsCancellation(t *testing.T) {
	for name, end := range map[string]func(ctx *locktest.HookedContext, cancel func()){
		"in the function": func(_ *locktest.HookedContext, cancel func()) { cancel() },
		"just before the commit": func(ctx *locktest.HookedContext, cancel func()) {
			ctx.AfterNextErr(func() {
				cancel()
				synctest.Wait() // for the rollback
			})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := &fakeDB{echo: true}
			parent, cancel := context.WithCancel(t.Context())
			defer cancel()
			ctx := &locktest.HookedContext{Context: parent}
			err := fencing.NewSQLGuard(d.open(t), fencing.PostgreSQL).Tx(ctx, "a", 7, func(*sql.Tx) error {
				end(ctx, cancel)
				return nil
			})
			if !errors.Is(err, context.Canceled) || errors.Is(err, fencing.ErrCommitUnknown) || d.commits > 0 {
				t.Errorf("%s: got %v after %d commits, want only context.Canceled", name, err, d.commits)
			}
		})
	}
}
