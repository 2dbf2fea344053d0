package fencing_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

func noWork(context.Context) error { return nil }

func TestWithFence_GroupUsesOneTransaction(t *testing.T) {
	d := &fakeDB{echo: true}
	guard := fencing.NewSQLGuard(d.open(t), fencing.PostgreSQL)
	group := fakelock.New(t).Client().Group([]string{"a", "b", "c"}, redlock.WithFence(guard))
	if err := redlock.Do(t.Context(), group, noWork); err != nil {
		t.Fatal(err)
	}
	if got := d.takeLog(); strings.Count(got, "raise") != 3 || strings.Count(got, "commit") != 1 {
		t.Errorf("got %s, want three checks and one commit", got)
	}
}

// The caller of Do would take ErrCommitUnknown for the result of its own transaction.
func TestWithFence_HidesUnknownCommitOfCheck(t *testing.T) {
	guard := fencing.NewSQLGuard((&fakeDB{echo: true, commitErr: errTest}).open(t), fencing.PostgreSQL)
	err := redlock.Do(t.Context(), fakelock.New(t).Client().Group([]string{"a", "b"}, redlock.WithFence(guard)), noWork)
	if !errors.Is(err, redlock.ErrNotFenced) || !errors.Is(err, errTest) || errors.Is(err, fencing.ErrCommitUnknown) {
		t.Errorf("got %v, want ErrNotFenced and its cause, but not ErrCommitUnknown", err)
	}
}

// A loss hides the cancellation that it causes, but not what that has done to the commit.
func TestDo_KeepsUnknownCommitAfterLoss(t *testing.T) {
	guard := fencing.NewSQLGuard((&fakeDB{echo: true, commitErr: context.Canceled}).open(t), fencing.PostgreSQL)
	fake := fakelock.New(t)
	err := redlock.Do(t.Context(), fake.Client().Mutex("a"), func(ctx context.Context) error {
		defer fake.Lose("a")
		return guard.Tx(ctx, "a", 7, writeNothing)
	})
	if !errors.Is(err, redlock.ErrLeaseLost) || !errors.Is(err, fencing.ErrCommitUnknown) {
		t.Errorf("got %v, want ErrLeaseLost and ErrCommitUnknown", err)
	}
}

type tenantGuard struct{ *fencing.SQLGuard }

func (g tenantGuard) Check(ctx context.Context, name string, t fencing.Token) error {
	return g.SQLGuard.Check(ctx, "tenant:"+name, t)
}

func TestWithFence_CallsOverriddenCheck(t *testing.T) {
	d := &fakeDB{echo: true}
	guard := tenantGuard{fencing.NewSQLGuard(d.open(t), fencing.PostgreSQL)}
	group := fakelock.New(t).Client().Group([]string{"a", "b"}, redlock.WithFence(guard))
	if err := redlock.Do(t.Context(), group, noWork); err != nil {
		t.Fatal(err)
	}
	if got := d.takeLog(); strings.Count(got, "raise tenant:") != 2 {
		t.Errorf("got %s, want two prefixed names", got)
	}
}

func TestWithFence_NeedsOwnConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := (&fakeDB{echo: true}).open(t)
		db.SetMaxOpenConns(1)
		mutex := fakelock.New(t).Client().Mutex("a", redlock.WithFence(fencing.NewSQLGuard(db, fencing.PostgreSQL)))
		tx, err := db.BeginTx(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := redlock.Do(t.Context(), mutex, noWork); !errors.Is(err, redlock.ErrNotFenced) {
			t.Errorf("while a transaction has the only connection: %v, want ErrNotFenced", err)
		}
		if err := errors.Join(tx.Rollback(), redlock.Do(t.Context(), mutex, noWork)); err != nil {
			t.Error(err)
		}
	})
}

func TestLead_StopsOnInvalidFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := new(fakeDB).open(t)
		postgres := fencing.NewSQLGuard(db, fencing.PostgreSQL)
		client := fakelock.New(t).Client()
		for name, guard := range map[string]fencing.Guard{
			"a\x00b": postgres, "\xff": postgres, "table": postgres.WithTable("-"), "dialect": fencing.NewSQLGuard(db, 0),
		} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			err := redlock.Lead(ctx, client.Mutex(name, redlock.WithFence(guard)), noWork)
			cancel()
			if !errors.Is(err, fencing.ErrInvalid) || !errors.Is(err, redlock.ErrNotFenced) {
				t.Errorf("Lead(%q) = %v, want ErrNotFenced and ErrInvalid", name, err)
			}
		}
	})
}
