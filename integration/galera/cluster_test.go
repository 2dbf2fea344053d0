//go:build galera

package galera_test

import (
	"cmp"
	"database/sql"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	_ "github.com/go-sql-driver/mysql" // the driver "mysql"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// provider is the path of Galera's library.
var provider = cmp.Or(os.Getenv("REDLOCK_GALERA"), "/usr/lib/galera/libgalera_smm.so")

// server is one MariaDB process of a cluster.
type server struct {
	cmd   *exec.Cmd
	addr  string // for replication
	dsn   string // to which the name of a database can be added
	admin *sql.DB
}

// startCluster starts two primaries on loopback. They stop when the test finishes.
func startCluster(t *testing.T) (a, b *server) {
	t.Helper()
	redistest.Tool(t, "mariadbd")
	if _, err := os.Stat(provider); err != nil {
		redistest.Missing(t, "galera-4")
	}
	dir := t.TempDir()
	dataA, dataB := filepath.Join(dir, "a"), filepath.Join(dir, "b")
	// A trigger is replicated only if it has a definer, so the servers need accounts.
	install := exec.Command("mariadb-install-db", "--no-defaults", "--datadir="+dataA, "--auth-root-authentication-method=normal")
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	founder := startServer(t, dataA, "")
	must(t, founder.admin.Close())
	must(t, founder.cmd.Process.Signal(syscall.SIGTERM))
	must(t, founder.cmd.Wait())
	must(t, os.CopyFS(dataB, os.DirFS(dataA)))
	a = startServer(t, dataA, "")
	return a, startServer(t, dataB, a.addr)
}

// startServer starts a server that joins peer or, if that is empty, bootstraps the cluster.
func startServer(t *testing.T, data, peer string) *server {
	t.Helper()
	freeAddr := func() string { return "127.0.0.1:" + redistest.FreePort(t) }
	scripts, err := filepath.Abs("testdata")
	must(t, err)
	socket := redistest.Socket(t)
	s := &server{addr: freeAddr(), dsn: "root@unix(" + socket + ")/"}
	s.cmd = exec.Command("mariadbd", "--no-defaults", "--user=root", "--datadir="+data, "--socket="+socket,
		"--skip-networking", "--binlog-format=ROW", "--innodb-autoinc-lock-mode=2",
		"--wsrep-on=ON", "--wsrep-provider="+provider, "--wsrep-sst-method=copy", "--wsrep-sst-receive-address="+freeAddr(),
		"--wsrep-node-address="+s.addr, "--wsrep-cluster-address=gcomm://"+peer,
		"--wsrep-provider-options=gcache.size=16M;gmcast.listen_addr=tcp://"+s.addr+";ist.recv_addr="+freeAddr())
	s.cmd.Env = append(os.Environ(), "PATH="+scripts+":"+os.Getenv("PATH"), "POSITION_FILE="+filepath.Join(data, "..", "position"))
	process := redistest.StartProcess(t, s.cmd)
	t.Cleanup(func() {
		process.Kill()
		if t.Failed() {
			t.Logf("the log of %s:\n%s", s.addr, process.Log())
		}
	})
	s.admin = open(t, s.dsn)
	process.WaitUp(func() bool { return s.status(t, "wsrep_local_state_comment") == "Synced" })
	return s
}

// status returns a status variable, or "" if the server does not reply.
func (s *server) status(t *testing.T, name string) (value string) {
	_ = s.admin.QueryRowContext(t.Context(), "SHOW STATUS LIKE '"+name+"'").Scan(&name, &value)
	return value
}

func open(t *testing.T, dsn string) *sql.DB {
	t.Helper()
	db, err := sql.Open("mysql", dsn)
	must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func execute(t *testing.T, db *sql.DB, statement string) {
	t.Helper()
	_, err := db.ExecContext(t.Context(), statement)
	must(t, err)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
