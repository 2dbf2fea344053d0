// Package postgres starts real PostgreSQL servers for tests.
package postgres

import (
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// Start starts a new server, on a socket in a temporary folder. It returns how to connect: a string for the driver
// "pgx", to which more settings can be added. The server ends with the test.
//
// If PostgreSQL is missing, the test is skipped. If REDLOCK_REQUIRE_REDIS is set, as in CI, it fails instead.
func Start(tb testing.TB) (dsn string) {
	tb.Helper()
	programs := programs(tb)
	dir, err := os.MkdirTemp("", "postgres") //nolint:usetesting // a socket's path must be short, and postgres must get there
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = os.RemoveAll(dir) })
	owner := owner(tb, dir)
	data := filepath.Join(dir, "data")

	initdb := exec.Command(filepath.Join(programs, "initdb"), "-D", data, "-U", "postgres", "-A", "trust", "-E", "UTF8", "--no-locale", "--no-sync")
	initdb.Dir, initdb.SysProcAttr = dir, owner
	if out, err := initdb.CombinedOutput(); err != nil {
		tb.Fatalf("initdb: %v\n%s", err, out)
	}
	server := exec.Command(filepath.Join(programs, "postgres"), "-D", data, "-k", dir, "-c", "listen_addresses=", "-c", "fsync=off")
	server.Dir, server.SysProcAttr = dir, owner
	process := redistest.StartProcess(tb, server)
	tb.Cleanup(func() {
		_ = server.Process.Signal(syscall.SIGINT) // ends all sessions, and then the server
		_ = server.Wait()
	})

	dsn = fmt.Sprintf("host=%s user=postgres dbname=postgres", dir)
	db, err := sql.Open("pgx", dsn)
	if err != nil {
		tb.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	process.WaitUp(func() bool { return db.PingContext(tb.Context()) == nil })
	return dsn
}

// programs returns the folder with the server's programs. Debian keeps them out of PATH, in one folder for each
// version.
func programs(tb testing.TB) string {
	tb.Helper()
	if testing.Short() {
		tb.Skip("this test needs a real server, and -short leaves these out")
	}
	if found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres"); len(found) > 0 {
		return filepath.Dir(found[len(found)-1])
	}
	if found, err := exec.LookPath("postgres"); err == nil {
		return filepath.Dir(found)
	}
	if os.Getenv("REDLOCK_REQUIRE_REDIS") != "" {
		tb.Fatal("PostgreSQL is not installed, and REDLOCK_REQUIRE_REDIS is set")
	}
	tb.Skip("install postgresql to run this test")
	return ""
}

// owner returns the user who must run the programs, as they refuse root. If the test runs as root, this is the user
// postgres of Debian's package, and owner gives dir to this user.
func owner(tb testing.TB, dir string) *syscall.SysProcAttr {
	tb.Helper()
	if os.Getuid() != 0 {
		return nil
	}
	u, err := user.Lookup("postgres")
	if err != nil {
		tb.Fatal(err)
	}
	uid, err := strconv.ParseUint(u.Uid, 10, 32)
	if err != nil {
		tb.Fatal(err)
	}
	gid, err := strconv.ParseUint(u.Gid, 10, 32)
	if err != nil {
		tb.Fatal(err)
	}
	if err := os.Chown(dir, int(uid), int(gid)); err != nil {
		tb.Fatal(err)
	}
	return &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
}
