// Package mariadb starts real MariaDB servers for tests.
package mariadb

import (
	"database/sql"
	"os/exec"
	"testing"

	_ "github.com/go-sql-driver/mysql" // the driver "mysql"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// Start starts a new server, on a socket in a temporary folder. It returns how to connect: a string for the driver
// "mysql", to which the name of a database can be added. The server ends with the test.
//
// If MariaDB is missing, the test is skipped. If REDLOCK_REQUIRE_REDIS is set, as in CI, it fails instead.
func Start(tb testing.TB) (dsn string) {
	tb.Helper()
	redistest.Tool(tb, "mariadbd")
	socket := redistest.Socket(tb)
	// Without grant tables, the server can start in an empty folder. mariadb-install-db would take longer than
	// everything else.
	cmd := exec.Command("mariadbd", "--no-defaults", "--user=root", "--datadir="+tb.TempDir(), "--socket="+socket,
		"--skip-networking", "--skip-grant-tables", "--innodb-flush-log-at-trx-commit=0")
	server := redistest.StartProcess(tb, cmd)
	tb.Cleanup(server.Kill) // nobody needs the data

	dsn = "root@unix(" + socket + ")/"
	db, err := sql.Open("mysql", dsn)
	if err != nil {
		tb.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	server.WaitUp(func() bool { return db.PingContext(tb.Context()) == nil })
	return dsn
}
