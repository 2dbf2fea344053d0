package fencing_test

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

// A payment records that an invoice is paid, unless it finds that record.
type payment func(ctx context.Context, guard *fencing.SQLGuard, lease *redlock.Lease, invoice string) error

// payOnPostgreSQL is the function of docs/fencing.md.
func payOnPostgreSQL(ctx context.Context, guard *fencing.SQLGuard, lease *redlock.Lease, invoice string) error {
	return guard.TxAll(ctx, lease.Names(), lease.Token(), func(tx *sql.Tx) error {
		var paid bool
		err := tx.QueryRowContext(ctx, "SELECT EXISTS (SELECT 1 FROM payments WHERE invoice = $1)", invoice).Scan(&paid)
		if err != nil || paid {
			return err
		}
		_, err = tx.ExecContext(ctx, "INSERT INTO payments (invoice) VALUES ($1)", invoice)
		return err
	})
}

// payOnMySQL differs only in the placeholders. It is a copy because the manual must quote the other verbatim.
func payOnMySQL(ctx context.Context, guard *fencing.SQLGuard, lease *redlock.Lease, invoice string) error {
	return guard.TxAll(ctx, lease.Names(), lease.Token(), func(tx *sql.Tx) error {
		var paid bool
		err := tx.QueryRowContext(ctx, "SELECT EXISTS (SELECT 1 FROM payments WHERE invoice = ?)", invoice).Scan(&paid)
		if err != nil || paid {
			return err
		}
		_, err = tx.ExecContext(ctx, "INSERT INTO payments (invoice) VALUES (?)", invoice)
		return err
	})
}

// payAfterPlainQuery makes the mistake that the manual warns of: it looks for the payment outside the transaction.
func (s store) payAfterPlainQuery(ctx context.Context, guard *fencing.SQLGuard, lease *redlock.Lease, invoice string) error {
	if n, err := s.countPayments(ctx, invoice); err != nil || n > 0 {
		return err
	}
	return guard.TxAll(ctx, lease.Names(), lease.Token(), func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO payments (invoice) VALUES ('"+invoice+"')")
		return err
	})
}

func (s store) countPayments(ctx context.Context, invoice string) (n int, err error) {
	err = s.db.QueryRowContext(ctx, "SELECT count(*) FROM payments WHERE invoice = '"+invoice+"'").Scan(&n)
	return n, err
}

// A payment's connection breaks at the commit, and the payment is repeated. The server gets that commit, or learns that
// the connection is broken, only once the repetition waits for it.
func repeatedPayment(t *testing.T, d database) {
	dsn := d.fresh(t)
	s := d.newStoreAt(t, dsn)
	mustExec(t, s.db, "CREATE TABLE payments (invoice text NOT NULL)") // a unique key would hide a second payment
	pay := map[fencing.Dialect]payment{fencing.PostgreSQL: payOnPostgreSQL, fencing.MySQL: payOnMySQL}[d.dialect]
	client := fakelock.New(t, fakelock.WithClientOptions(redlock.WithTTL(time.Hour), redlock.WithNodeTimeout(time.Minute))).Client()
	for name, tt := range map[string]struct {
		repeat                  payment
		nextHolder, losesCommit bool
		registers               bool // the table has the token before the first transaction, as with WithFence
		want                    int
	}{
		"the same holder":       {repeat: pay, want: 1},
		"the next holder":       {repeat: pay, nextHolder: true, want: 1},
		"the commit is lost":    {repeat: pay, losesCommit: true, want: 1},
		"a query outside TxAll": {repeat: s.payAfterPlainQuery, want: 2},

		"the same holder, after Check":    {repeat: pay, registers: true, want: 1},
		"the next holder, after Check":    {repeat: pay, registers: true, nextHolder: true, want: 1},
		"the commit is lost, after Check": {repeat: pay, registers: true, losesCommit: true, want: 1},
	} {
		for _, level := range []sql.IsolationLevel{sql.LevelDefault, sql.LevelReadCommitted, sql.LevelRepeatableRead, sql.LevelSerializable} {
			invoice, options := fmt.Sprint(name, ", ", level), &sql.TxOptions{Isolation: level}
			t.Run(invoice, func(t *testing.T) {
				ctx, mutex := t.Context(), client.Mutex(invoice)
				proxy := &commitProxy{t: t}
				broken := fencing.NewSQLGuard(d.openVia(t, dsn, proxy.dial), d.dialect).WithTxOptions(options)
				lease := locktest.Acquire(t, mutex)
				if tt.registers {
					locktest.WantErr(t, s.guard.Check(ctx, invoice, lease.Token()), nil)
				}
				locktest.WantErr(t, pay(ctx, broken, lease, invoice), fencing.ErrCommitUnknown)
				if tt.nextHolder {
					locktest.Release(t, lease)
					lease = locktest.Acquire(t, mutex)
				}
				defer locktest.Release(t, lease)

				repeated := make(chan error, 1)
				go func() { repeated <- tt.repeat(ctx, s.guard.WithTxOptions(options), lease, invoice) }()
				d.awaitBlockedChecks(t, s.db, 1)
				locktest.WantErr(t, proxy.resolve(tt.losesCommit), nil)
				locktest.WantErr(t, <-repeated, nil)
				if n, err := s.countPayments(ctx, invoice); err != nil || n != tt.want {
					t.Errorf("paid %d times, want %d: %v", n, tt.want, err)
				}
			})
		}
	}
}

// A commitProxy holds a COMMIT back and disconnects the client. The server's transaction stays open until resolve.
type commitProxy struct {
	t    *testing.T
	held atomic.Pointer[heldCommit]
}

type heldCommit struct {
	server  net.Conn
	message []byte
}

func (p *commitProxy) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if p.held.Load() != nil { // pgx would send a cancel request, which could race with the COMMIT
		return nil, net.ErrClosed
	}
	server, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	p.t.Cleanup(func() { _ = server.Close() })
	conn, client := net.Pipe()
	go func() { _, _ = io.Copy(client, server) }()
	go p.forward(client, server)
	return conn, nil
}

// forward passes the client's messages on, up to a COMMIT.
func (p *commitProxy) forward(client, server net.Conn) {
	defer client.Close()
	for buf := make([]byte, 64<<10); ; {
		n, err := client.Read(buf)
		if err != nil {
			return
		}
		if isCommit(buf[:n]) {
			p.held.Store(&heldCommit{server, buf[:n]})
			return
		}
		if _, err := server.Write(buf[:n]); err != nil {
			return
		}
	}
}

// resolve ends the transaction: it delivers the COMMIT, or loses it and disconnects the server.
func (p *commitProxy) resolve(losesCommit bool) error {
	held := p.held.Load()
	if losesCommit {
		return held.server.Close()
	}
	_, err := held.server.Write(held.message)
	return err
}
