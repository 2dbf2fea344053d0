package fencing_test

import (
	"bytes"
	"context"
	"database/sql"
	"database/sql/driver"
	"net"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/lib/pq"
)

// openVia opens a database whose connections come from dial.
func (d database) openVia(t *testing.T, dsn string, dial dialFunc) *sql.DB {
	t.Helper()
	connector, err := dial.connector(d.driver, dsn)
	if err != nil {
		t.Fatal(err)
	}
	db := sql.OpenDB(connector)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// A dialFunc connects to a database server. It implements [pq.Dialer].
type dialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

func (dial dialFunc) Dial(network, addr string) (net.Conn, error) {
	return dial(context.Background(), network, addr)
}

func (dial dialFunc) DialTimeout(network, addr string, _ time.Duration) (net.Conn, error) {
	return dial.Dial(network, addr)
}

// connector returns a connector of the named driver that uses dial.
func (dial dialFunc) connector(driverName, dsn string) (driver.Connector, error) {
	switch driverName {
	case "pgx":
		config, err := pgx.ParseConfig(dsn)
		if err != nil {
			return nil, err
		}
		config.DialFunc = pgconn.DialFunc(dial)
		return stdlib.GetConnector(*config), nil
	case "postgres":
		c, err := pq.NewConnector(dsn)
		if err != nil {
			return nil, err
		}
		c.Dialer(dial)
		return c, nil
	default:
		config, err := mysql.ParseDSN(dsn)
		if err != nil {
			return nil, err
		}
		config.DialFunc, config.Logger = dial, new(mysql.NopLogger)
		return mysql.NewConnector(config)
	}
}

// isCommit reports whether a client's message is a COMMIT. PostgreSQL's protocol ends a statement with NUL.
func isCommit(message []byte) bool {
	return bytes.HasSuffix(bytes.ToUpper(bytes.TrimRight(message, "\x00")), []byte("COMMIT"))
}
