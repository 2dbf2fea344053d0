package docs_test

import (
	"context"
	"database/sql"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/redlock"
)

// The README's fenced write. It needs PostgreSQL, so it is only compiled here; integration/fencing runs these calls.
var _ = func(ctx context.Context, client *redlock.Client, db *sql.DB) error {
	guard := fencing.NewSQLGuard(db, fencing.PostgreSQL)
	if err := guard.EnsureSchema(ctx); err != nil {
		return err
	}
	return redlock.Do(ctx, client.Mutex("report"), func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		return guard.Tx(ctx, lease.Name(), lease.Token(), func(tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "UPDATE reports SET text = 'done'")
			return err
		})
	})
}
