package fencing_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"modernc.org/sqlite"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/testsupport/locktest"
)

// commitCalls has the methods that commit a transaction. Each checks token 33 under a name, and calls fn if it takes one.
var commitCalls = map[string]func(ctx context.Context, g *fencing.SQLGuard, name string, fn func(*sql.Tx) error) error{
	"Tx": func(ctx context.Context, g *fencing.SQLGuard, name string, fn func(*sql.Tx) error) error {
		return g.Tx(ctx, name, 33, fn)
	},
	"TxAll": func(ctx context.Context, g *fencing.SQLGuard, name string, fn func(*sql.Tx) error) error {
		return g.TxAll(ctx, []string{name, name + " too"}, 33, fn)
	},
	"CheckAll": func(ctx context.Context, g *fencing.SQLGuard, name string, _ func(*sql.Tx) error) error {
		return g.CheckAll(ctx, []string{name, name + " too"}, 33)
	},
}

// checkOutcome checks that err tells the truth about the transaction of token 33, and reports whether that has committed.
func (s store) checkOutcome(t *testing.T, name string, err error) (committed bool) {
	t.Helper()
	checkErr := s.guard.Check(t.Context(), name, 32) // which waits until the transaction has ended
	if committed = errors.Is(checkErr, fencing.ErrStale); !committed && checkErr != nil {
		t.Fatal(checkErr)
	}
	switch unknown := errors.Is(err, fencing.ErrCommitUnknown); {
	case unknown && fencing.IsConflict(err):
		t.Errorf("%s: a retry loop would repeat a commit of unknown outcome: %v", name, err)
	case !unknown && committed != (err == nil):
		t.Errorf("%s: committed: %t, but the result is %v", name, committed, err)
	}
	if !committed {
		s.wantWritten(t, name)
	}
	return committed
}

func contextEndsBeforeCommit(t *testing.T, d database) {
	s := d.newStore(t)
	for _, call := range []string{"Tx", "TxAll"} {
		for _, atLastMoment := range []bool{false, true} {
			parent, cancel := context.WithCancel(t.Context())
			ctx, name := &locktest.HookedContext{Context: parent}, fmt.Sprint(call, ", at the last moment: ", atLastMoment)
			err := commitCalls[call](ctx, s.guard, name, func(tx *sql.Tx) error {
				err := put(name, "33")(tx)
				if atLastMoment {
					ctx.AfterNextErr(cancel)
				} else {
					cancel()
				}
				return err
			})
			cancel()
			if s.checkOutcome(t, name, err) || !errors.Is(err, context.Canceled) {
				t.Errorf("%s: got %v, want a canceled transaction", name, err)
			}
			if !atLastMoment && errors.Is(err, fencing.ErrCommitUnknown) {
				t.Errorf("%s: got %v, although no commit was sent", name, err)
			}
		}
	}
}

func contextEndsDuringSQLiteCommit(t *testing.T, d database) {
	dsn := d.fresh(t)
	s := d.newStoreAt(t, dsn)
	for name, call := range commitCalls {
		ctx, cancel := context.WithCancel(t.Context())
		var hooked sqlite.Driver
		hooked.RegisterConnectionHook(func(conn sqlite.ExecQuerierContext, _ string) error {
			hooks, _ := conn.(sqlite.HookRegisterer)
			hooks.RegisterCommitHook(func() int32 { cancel(); return 0 })
			return nil
		})
		db := sql.OpenDB(dsnConnector{&hooked, dsn})
		err := call(ctx, fencing.NewSQLGuard(db, d.dialect), name, put(name, "33"))
		if !s.checkOutcome(t, name, err) || ctx.Err() == nil {
			t.Errorf("%s: got %v, want a commit during which the context ends", name, err)
		}
		cancel()
		_ = db.Close()
	}
}

type dsnConnector struct {
	driver driver.Driver
	dsn    string
}

func (c dsnConnector) Connect(context.Context) (driver.Conn, error) { return c.driver.Open(c.dsn) }
func (c dsnConnector) Driver() driver.Driver                        { return c.driver }

// A commitFault is what happens to a COMMIT on its way.
type commitFault struct {
	losesRequest bool // the connection breaks before the server has it
	endsContext  bool // once the server has replied
	losesReply   bool // the connection breaks after that
}

// faultyDialer makes connections that suffer a fault at each COMMIT.
type faultyDialer struct {
	commitFault
	cancel context.CancelFunc
}

func (d faultyDialer) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return &faultyConn{Conn: conn, dialer: d}, nil
}

type faultyConn struct {
	net.Conn
	dialer     faultyDialer
	committing atomic.Bool
}

func (c *faultyConn) Write(p []byte) (int, error) {
	if isCommit(p) && c.dialer.losesRequest {
		return len(p), c.Close()
	}
	c.committing.Store(isCommit(p))
	return c.Conn.Write(p)
}

func (c *faultyConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if !c.committing.Load() {
		return n, err
	}
	if c.dialer.endsContext {
		c.dialer.cancel()
	}
	if c.dialer.losesReply {
		_ = c.Close()
		return 0, io.EOF
	}
	return n, err
}

func faultAtCommit(t *testing.T, d database) {
	dsn := d.fresh(t)
	s := d.newStoreAt(t, dsn)
	for _, fault := range []commitFault{
		{losesRequest: true}, {losesReply: true}, {endsContext: true}, {endsContext: true, losesReply: true},
	} {
		for name, call := range commitCalls {
			name = fmt.Sprintf("%s %+v", name, fault)
			ctx, cancel := context.WithCancel(t.Context())
			db := d.openVia(t, dsn, faultyDialer{fault, cancel}.dial)
			err := call(ctx, fencing.NewSQLGuard(db, d.dialect), name, put(name, "33"))
			if committed := s.checkOutcome(t, name, err); committed == fault.losesRequest {
				t.Errorf("%s: committed: %t, with the result %v", name, committed, err)
			}
			if (fault.losesRequest || fault.losesReply) && !errors.Is(err, fencing.ErrCommitUnknown) {
				t.Errorf("%s: got %v, want ErrCommitUnknown", name, err)
			}
			cancel()
			_ = db.Close()
		}
	}
}

// A deferred trigger makes PostgreSQL refuse the commit with the SQLSTATE that the transaction has written.
func refusedCommit(t *testing.T, d database) {
	s := d.newStore(t)
	mustExec(t, s.db, `
CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE USING ERRCODE = NEW.what; END';
CREATE CONSTRAINT TRIGGER refuse AFTER INSERT ON writes INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION refuse()`)
	for code, want := range map[string]struct{ conflict, unknown bool }{
		"40001": {conflict: true}, // serialization_failure
		"40P01": {conflict: true}, // deadlock_detected
		"23505": {},               // unique_violation
		"40003": {unknown: true},  // statement_completion_unknown
	} {
		err := s.guard.Tx(t.Context(), code, 33, put(code, code))
		if s.checkOutcome(t, code, err) || fencing.IsConflict(err) != want.conflict ||
			errors.Is(err, fencing.ErrCommitUnknown) != want.unknown {
			t.Errorf("%s: got %v, want %+v", code, err, want)
		}
	}
}

// withLibPQ runs a test on PostgreSQL with lib/pq instead of pgx.
func withLibPQ(test func(*testing.T, database)) func(*testing.T, database) {
	return func(t *testing.T, d database) {
		d.driver = "postgres"
		test(t, d)
	}
}
