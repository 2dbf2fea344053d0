//go:build mongodb

package mongodb_test

import (
	"context"
	"errors"
	"math"
	"os/exec"
	"sync"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/event"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// The tokens of a holder and its successor, of a realistic size.
const oldToken, newToken fencing.Token = 1_800_000_000_000_033, 1_800_000_000_000_034

var invoice = []string{"invoice"}

// The old holder's token is already stored. It pauses before its commit, until the successor has paid or met a conflict.
func TestTxFenced_PreventsSecondPayment(t *testing.T) {
	for name, c := range map[string]struct {
		checks any
		want   int64
	}{
		"the recipe":                    {checks: 1, want: 1},
		"control: $inc changes nothing": {checks: math.Inf(1), want: 2},
	} {
		t.Run(name, func(t *testing.T) {
			uri := startServer(t).uri
			paused, resume := context.WithCancel(t.Context())
			defer resume()
			old := open(t, uri, nil)
			next := open(t, uri, &event.CommandMonitor{Failed: func(context.Context, *event.CommandFailedEvent) { resume() }})
			_, err := old.Collection("fencing_tokens").InsertOne(t.Context(), bson.M{"_id": invoice[0], "token": oldToken, "checks": c.checks})
			must(t, err)

			result := make(chan error, 1)
			successor := sync.OnceFunc(func() {
				result <- TxFenced(t.Context(), next, invoice, newToken, payOnce(next))
				resume()
			})
			must(t, TxFenced(t.Context(), old, invoice, oldToken, func(ctx context.Context) error {
				if err := payOnce(old)(ctx); err != nil {
					return err
				}
				go successor()
				<-paused.Done()
				return nil
			}))
			must(t, <-result)
			wantPayments(t, old, c.want)
		})
	}
}

// The server aborts the transaction of a paused group, as it would after a minute, and the driver repeats it.
func TestTxFenced_RejectsRepeatedTransaction(t *testing.T) {
	db := open(t, startServer(t).uri, nil)
	err := TxFenced(t.Context(), db, []string{"account", "invoice"}, oldToken, func(ctx context.Context) error {
		if err := payOnce(db)(ctx); err != nil {
			return err
		}
		must(t, db.RunCommand(t.Context(), bson.M{"killSessions": bson.A{mongo.SessionFromContext(ctx).ID()}}).Err())
		return TxFenced(t.Context(), db, invoice, newToken, func(context.Context) error { return nil })
	})
	if !errors.Is(err, fencing.ErrStale) {
		t.Errorf("got %v, want ErrStale", err)
	}
	wantPayments(t, db, 0)
}

// The lease of a group expires while its holder is paused. The next holder of one member has only read so far.
func TestTxFenced_RejectsExpiredLeaseOfGroup(t *testing.T) {
	db := open(t, startServer(t).uri, nil)
	client := locktest.OpenURLs(t, redistest.URLs(redistest.Start(t, 3)), redlock.WithNodeTimeout(time.Second))
	onlyRead := func(context.Context) error { return nil }
	old, err := client.Group([]string{"account", "invoice"}, redlock.WithTTL(3*time.Second)).Acquire(t.Context())
	must(t, err)
	must(t, TxFenced(t.Context(), db, old.Names(), old.Token(), onlyRead))

	next, err := client.Mutex("invoice", redlock.WithTTL(time.Minute)).Acquire(t.Context())
	must(t, err)
	must(t, TxFenced(t.Context(), db, next.Names(), next.Token(), onlyRead))
	if err := TxFenced(t.Context(), db, old.Names(), old.Token(), payOnce(db)); !errors.Is(err, fencing.ErrStale) {
		t.Errorf("the late write: got %v, want ErrStale", err)
	}
	wantPayments(t, db, 0)
	must(t, TxFenced(t.Context(), db, next.Names(), next.Token(), payOnce(db)))
	wantPayments(t, db, 1)
}

// Left to itself, the driver repeats a failed server selection for two minutes, even after the context has ended.
func TestTxFenced_HonorsDeadlineWithoutServer(t *testing.T) {
	s := startServer(t)
	s.Kill()
	db := open(t, s.uri, nil) // an earlier client might start the transaction on a dead connection, and then abort it
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	began := time.Now()
	err := TxFenced(ctx, db, invoice, oldToken, payOnce(db))
	wantGivenUp(ctx, t, err, time.Since(began))
}

// The abort ignores the context, and waits for the server selection timeout.
func TestTxFenced_ReturnsIfServerDiesInTransaction(t *testing.T) {
	s := startServer(t)
	db := open(t, s.uri+"&serverSelectionTimeoutMS=5000", nil)
	ctx, cancel := context.WithCancel(t.Context()) // on a slow machine, a deadline could pass before fn runs
	defer cancel()
	var killed time.Time
	err := TxFenced(ctx, db, invoice, oldToken, func(ctx context.Context) error {
		s.Kill()
		killed = time.Now()
		time.AfterFunc(2*time.Second, cancel)
		return payOnce(db)(ctx)
	})
	wantGivenUp(ctx, t, err, time.Since(killed))
}

// wantGivenUp checks that a call has returned its context's error, before the driver's default timeout for one server
// selection.
func wantGivenUp(ctx context.Context, t *testing.T, err error, took time.Duration) {
	t.Helper()
	if err == nil || !errors.Is(err, ctx.Err()) || took >= 30*time.Second {
		t.Errorf("got %v after %v, want the context's error within seconds", err, took)
	}
}

func TestTxFenced_RefusesMisuse(t *testing.T) {
	db := open(t, startServer(t).uri, nil)
	if TxFenced(t.Context(), db, nil, oldToken, payOnce(db)) == nil {
		t.Error("a call without names succeeded")
	}
	nested := func(ctx context.Context) error { return TxFenced(ctx, db, invoice, oldToken, payOnce(db)) }
	if TxFenced(t.Context(), db, []string{"account"}, oldToken, nested) == nil {
		t.Error("a nested call succeeded")
	}
}

// payOnce inserts a payment unless there is one. Two holders would insert different documents, which do not conflict.
func payOnce(db *mongo.Database) func(context.Context) error {
	return func(ctx context.Context) error {
		paid, err := db.Collection("payments").CountDocuments(ctx, bson.M{})
		if err == nil && paid == 0 {
			_, err = db.Collection("payments").InsertOne(ctx, bson.M{})
		}
		return err
	}
}

func wantPayments(t *testing.T, db *mongo.Database, want int64) {
	t.Helper()
	if got, err := db.Collection("payments").CountDocuments(t.Context(), bson.M{}); got != want || err != nil {
		t.Errorf("there are %d payments (%v), want %d", got, err, want)
	}
}

type server struct {
	*redistest.Process
	uri string
}

// startServer starts a replica set of one member, which stops when the test finishes.
func startServer(t *testing.T) server {
	t.Helper()
	redistest.Tool(t, "mongod")
	port := redistest.FreePort(t)
	cmd := exec.Command("mongod", "--replSet=test", "--bind_ip=127.0.0.1", "--port="+port, "--nounixsocket", "--dbpath="+t.TempDir())
	s := server{redistest.StartProcess(t, cmd), "mongodb://127.0.0.1:" + port + "/?directConnection=true"}
	t.Cleanup(s.Kill)
	s.WaitUp(func() bool { return redistest.IsListening("127.0.0.1:" + port) })
	db := open(t, s.uri, nil)
	s.WaitUp(func() bool { return db.Client().Ping(t.Context(), nil) == nil })
	must(t, db.Client().Database("admin").RunCommand(t.Context(), bson.M{"replSetInitiate": bson.M{}}).Err())
	for _, name := range []string{"fencing_tokens", "payments"} {
		s.WaitUp(func() bool { return db.CreateCollection(t.Context(), name) == nil })
	}
	return s
}

func open(t *testing.T, uri string, monitor *event.CommandMonitor) *mongo.Database {
	t.Helper()
	client, err := mongo.Connect(options.Client().ApplyURI(uri).SetMonitor(monitor))
	must(t, err)
	t.Cleanup(func() { _ = client.Disconnect(t.Context()) }) // canceled by then, so it waits for no dead server
	return client.Database("shop")
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
