package fencing_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/redquorum/locks/fencing"
)

func TestCheckAll(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T) database{
		"PostgreSQL": startPostgres,
		"MariaDB":    startMariaDB,
		"SQLite":     func(*testing.T) database { return files() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			guard := start(t).newStore(t).guard
			for _, step := range []struct {
				names string
				token fencing.Token
				want  error
			}{
				{"b c", 34, nil},
				{"c", 33, fencing.ErrStale},
				{"a b", 33, fencing.ErrStale},
				{"a", 1, nil}, // 33 was rolled back
			} {
				err := guard.CheckAll(t.Context(), strings.Fields(step.names), step.token)
				if !errors.Is(err, step.want) {
					t.Errorf("CheckAll(%q, %d) = %v, want %v", step.names, step.token, err, step.want)
				}
			}
		})
	}
}
