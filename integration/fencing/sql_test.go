package fencing_test

import (
	"context"
	"database/sql"
	"errors"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/testsupport/fencingtest"
)

var errTest = errors.New("on purpose")

// testDatabase has the tests for every database.
func testDatabase(t *testing.T, d database) {
	t.Run("guard", func(t *testing.T) {
		t.Parallel()
		fencingtest.Run(t, func(t *testing.T) fencing.Guard { return d.newStore(t).guard })
	})
	for name, test := range map[string]func(*testing.T, database){
		"many make the table at once":                           manySchemas,
		"no higher token comes between check and commit":        checkLocks,
		"a lower token waits for what becomes of a higher one":  lowerWaits,
		"a transaction that was begun elsewhere can be checked": ownTransaction,
		"services with a table each do not meet":                otherTable,
		"what is rolled back is forgotten":                      rollback,
		"one holder may write twice, and at the same time":      equalTokens,
		"many writers with tokens out of order":                 manyWriters,
		"a context that ends prevents the commit":               contextEndsBeforeCommit,
		"a wait ends with its context":                          waitEnds,
		"a process that was paused cannot write any more":       pausedWriter,
		"a table that cannot guard is refused":                  defectiveTables,
		"a table from a migration is accepted":                  migratedTables,
		"all names of a group are checked":                      testGroups,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, d)
		})
	}
}

// Each has its own pool of connections, like separate processes.
func manySchemas(t *testing.T, d database) {
	for range 5 { // a race, which one attempt hardly finds
		dsn := d.fresh(t)
		var wg sync.WaitGroup
		for range 8 {
			s := d.openStore(t, dsn)
			wg.Go(func() {
				if err := s.guard.EnsureSchema(t.Context()); err != nil {
					t.Error(err)
				}
				if err := s.guard.Check(t.Context(), "a", 1); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
	}
}

// The transaction of 33 is open when 34 comes, under a new name or a known one. 34 must wait for the commit.
func checkLocks(t *testing.T, d database) {
	s := d.newStore(t)
	if err := s.guard.Check(t.Context(), "known", 1); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"new", "known"} {
		entered, done := make(chan struct{}), make(chan error, 1)
		err := s.guard.Tx(t.Context(), name, 33, func(tx *sql.Tx) error {
			go func() {
				done <- s.guard.Tx(t.Context(), name, 34, func(tx *sql.Tx) error {
					close(entered)
					var before string // even if a transaction only sees what was there at its first read
					if err := tx.QueryRow("SELECT what FROM writes WHERE name = '" + name + "'").Scan(&before); err != nil || before != "33" {
						t.Errorf("%s: 34 sees %q, %v; want what 33 has written", name, before, err)
					}
					return put(name, "34")(tx)
				})
			}()
			select {
			case <-entered:
				t.Errorf("%s: 34 came in before 33 was through", name)
			case <-time.After(100 * time.Millisecond):
			}
			return put(name, "33")(tx)
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		s.wantWritten(t, name, "33", "34")
	}
}

func lowerWaits(t *testing.T, d database) {
	s := d.newStore(t)
	for _, test := range []struct {
		name          string
		higher, lower error
	}{
		{"committed", nil, fencing.ErrStale},
		{"rolled back", errTest, nil},
	} {
		lower := make(chan error, 1)
		err := s.guard.Tx(t.Context(), test.name, 34, func(*sql.Tx) error {
			go func() { lower <- s.guard.Check(t.Context(), test.name, 33) }()
			select {
			case err := <-lower:
				t.Errorf("%s: 33 was answered before: %v", test.name, err)
				lower <- err
			case <-time.After(100 * time.Millisecond):
			}
			return test.higher
		})
		if !errors.Is(err, test.higher) {
			t.Errorf("%s: 34: %v, want %v", test.name, err, test.higher)
		}
		if err := <-lower; !errors.Is(err, test.lower) {
			t.Errorf("%s: 33: %v, want %v", test.name, err, test.lower)
		}
	}
}

func ownTransaction(t *testing.T, d database) {
	s := d.newStore(t)
	for _, test := range []struct {
		token fencing.Token
		want  error
		end   func(*sql.Tx) error
	}{
		{33, nil, (*sql.Tx).Commit},
		{35, nil, (*sql.Tx).Rollback},
		{34, nil, (*sql.Tx).Commit},
		{33, fencing.ErrStale, (*sql.Tx).Rollback},
	} {
		tx := begin(t, s.db)
		if err := fencing.CheckTx(t.Context(), s.guard, tx.QueryRowContext, "a", test.token); !errors.Is(err, test.want) {
			t.Errorf("%d: %v, want %v", test.token, err, test.want)
		}
		if err := errors.Join(put("a", strconv.Itoa(int(test.token)))(tx), test.end(tx)); err != nil {
			t.Error(err)
		}
	}
	s.wantWritten(t, "a", "33", "34")
}

func otherTable(t *testing.T, d database) {
	s := d.newStore(t)
	other := s.guard.WithTable("billing_tokens")
	if err := other.EnsureSchema(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := s.guard.Check(t.Context(), "a", 34); err != nil {
		t.Error(err)
	}
	if err := other.Check(t.Context(), "a", 33); err != nil {
		t.Error(err)
	}
	if err := other.Check(t.Context(), "a", 32); !errors.Is(err, fencing.ErrStale) {
		t.Errorf("32 after 33: %v, want ErrStale", err)
	}
}

func rollback(t *testing.T, d database) {
	s := d.newStore(t)
	err := s.guard.Tx(t.Context(), "a", 34, func(tx *sql.Tx) error {
		return errors.Join(put("a", "34")(tx), errTest)
	})
	if !errors.Is(err, errTest) {
		t.Errorf("got %v, want %v", err, errTest)
	}
	func() {
		defer func() { _ = recover() }()
		_ = s.guard.Tx(t.Context(), "a", 35, func(tx *sql.Tx) error { panic(put("a", "35")(tx)) })
	}()
	if err := s.guard.Tx(t.Context(), "a", 33, put("a", "33")); err != nil {
		t.Errorf("33 after nothing was written: %v", err)
	}
	s.wantWritten(t, "a", "33")
}

func equalTokens(t *testing.T, d database) {
	s := d.newStore(t)
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			if err := s.guard.Tx(t.Context(), "a", 33, put("a", "33")); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	s.wantWritten(t, "a", "33", "33", "33", "33")
}

func manyWriters(t *testing.T, d database) {
	writeMany(t, d.newStore(t), func(err error) { t.Error(err) })
}

// writeMany lets several writers write under the same names. Each of them uses all tokens, in its own order. What was
// accepted must be there, in order, and nothing else. If an error leaves open what happened, writeMany passes it to
// undecided, and tries again.
func writeMany(t *testing.T, s store, undecided func(error)) {
	const writers, tokens = 6, 25
	names := []string{"a", "b"}
	accepted := make([]map[string]int, writers)
	var wg sync.WaitGroup
	for w := range writers {
		rng := rand.New(rand.NewPCG(3, uint64(w)))
		accepted[w] = map[string]int{}
		wg.Go(func() {
			for _, i := range rng.Perm(len(names) * tokens) {
				name, token := names[i%len(names)], i/len(names)+1
				for {
					err := s.guard.Tx(t.Context(), name, fencing.Token(token), put(name, strconv.Itoa(token)))
					if err == nil {
						accepted[w][name]++
					}
					if err == nil || errors.Is(err, fencing.ErrStale) {
						break
					}
					undecided(err)
					if t.Failed() {
						return
					}
				}
			}
		})
	}
	wg.Wait()
	for _, name := range names {
		want := 0
		for w := range writers {
			want += accepted[w][name]
		}
		written := s.written(t, name)
		if len(written) != want {
			t.Errorf("%s: %d writes are there, and %d were accepted", name, len(written), want)
		}
		last := 0
		for _, what := range written {
			token, _ := strconv.Atoi(what)
			if token < last {
				t.Errorf("%s: %d was written after %d", name, token, last)
			}
			last = token
		}
		if last != tokens {
			t.Errorf("%s: the last token is %d, want %d", name, last, tokens)
		}
	}
}

func waitEnds(t *testing.T, d database) {
	s := d.newStore(t)
	for name, call := range map[string]func(ctx context.Context) error{
		"Check": func(ctx context.Context) error { return s.guard.Check(ctx, "Check", 34) },
		"Tx":    func(ctx context.Context) error { return s.guard.Tx(ctx, "Tx", 34, put("Tx", "34")) },
	} {
		err := s.guard.Tx(t.Context(), name, 33, func(*sql.Tx) error {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			defer cancel()
			if err := call(ctx); !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, fencing.ErrStale) {
				t.Errorf("%s: %v, want %v", name, err, context.DeadlineExceeded)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	}
	if err := s.guard.Tx(t.Context(), "Tx", 33, put("Tx", "33")); err != nil {
		t.Errorf("34 was remembered: %v", err)
	}
	s.wantWritten(t, "Tx", "33")
}

func pausedWriter(t *testing.T, d database) {
	dsn := d.fresh(t)
	s := d.newStoreAt(t, dsn)
	pausedProcess(t, d.driver, dsn)
	s.wantWritten(t, report, "draft", "final", "final, again")
}
