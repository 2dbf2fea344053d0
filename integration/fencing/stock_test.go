package fencing_test

import (
	"bufio"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// A seller looks at the stock, and is paused past the end of its lease. It goes on after the next seller has looked
// too. The last piece must not be sold twice.
func lastPiece(t *testing.T, d database) {
	for how, answers := range map[string][2]string{
		"WithFence": {"stale", "sold"},
		"Tx":        {"sold", "sold out"}, // the next seller looks again, in the transaction in which it sells
	} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			dsn := d.fresh(t)
			s := d.newStoreAt(t, dsn)
			mustExec(t, s.db, "CREATE TABLE stock (pieces int)")
			mustExec(t, s.db, "INSERT INTO stock VALUES (1)")
			servers := redistest.Start(t, 3)
			masters := redistest.URLs(servers)

			first := start(t, sell, how, dsn, masters)
			first.tell("look")
			first.wantAnswer("1")
			first.pause()
			expire(t, servers, "stock")
			next := start(t, sell, how, dsn, masters)
			next.tell("look")
			next.wantAnswer("1")
			first.resume()
			first.tell("sell")
			first.wantAnswer(answers[0])
			next.tell("sell")
			next.wantAnswer(answers[1])
		})
	}
}

// seller acquires the lock, but never extends it, and does not notice if it is lost. Each line tells it to look at the
// stock or to sell a piece. how is the way in which it makes sure that the stock is still what it has seen.
func seller(how, dsn string, masters []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	db, err := sql.Open("pgx", dsn)
	if err != nil {
		return err
	}
	client, err := redlock.Open(masters, redlock.WithTTL(time.Minute))
	if err != nil {
		return err
	}
	defer client.Close()
	guard := fencing.NewSQLGuard(db, fencing.PostgreSQL)
	mutex := client.Mutex("stock")
	if how == "WithFence" {
		mutex = client.Mutex("stock", redlock.WithFence(guard))
	}
	lease, err := mutex.Acquire(ctx)
	if err != nil {
		return err
	}
	pieces := 0
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if lines.Text() == "look" {
			if pieces, err = inStock(ctx, db); err != nil {
				return err
			}
			fmt.Println(pieces)
		} else {
			fmt.Println(answer(guard.Tx(ctx, "stock", lease.Token(), func(tx *sql.Tx) error {
				if how == "Tx" { // the stock may have changed since the seller looked
					if pieces, err = inStock(ctx, tx); err != nil {
						return err
					}
				}
				return sellOne(ctx, tx, pieces)
			})))
		}
	}
	return nil
}

func inStock(ctx context.Context, db interface {
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}) (pieces int, err error) {
	err = db.QueryRowContext(ctx, "SELECT pieces FROM stock").Scan(&pieces)
	return pieces, err
}

var errSoldOut = errors.New("sold out")

func sellOne(ctx context.Context, tx *sql.Tx, pieces int) error {
	if pieces == 0 {
		return errSoldOut
	}
	_, err := tx.ExecContext(ctx, "UPDATE stock SET pieces = $1", pieces-1)
	return err
}

func answer(err error) string {
	switch {
	case err == nil:
		return "sold"
	case errors.Is(err, fencing.ErrStale):
		return "stale"
	default:
		return err.Error()
	}
}
