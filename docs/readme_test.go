package docs_test

import (
	"context"
	"database/sql"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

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
		return guard.TxAll(ctx, lease.Names(), lease.Token(), func(tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "UPDATE reports SET text = 'done'")
			return err
		})
	})
}

// The README's files build with only the go get commands before them. The module cache is their only proxy, so that they
// get this tree and not a published version. Filling it may need the network.
func TestReadme_WorksInEmptyModule(t *testing.T) {
	if os.Getenv("REDLOCK_LONG") == "" {
		t.Skip("make release-check and make manual run this test")
	}
	library, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	cache, err := exec.CommandContext(t.Context(), "sh", "-c", "go mod tidy -diff >&2 && go mod download && go env GOMODCACHE").Output()
	if err != nil {
		t.Fatal("cannot fill the module cache: ", err)
	}
	proxy := "file://" + filepath.Join(strings.TrimSpace(string(cache)), "cache", "download")
	dir, tested := t.TempDir(), false
	run := func(args ...string) {
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Dir = dir
		cmd.Env = append(cmd.Environ(), "GOWORK=off", "GOSUMDB=off", "GOPROXY="+proxy)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("go %v: %v\n%s", args, err, out)
		}
	}
	save := func(name, code string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(code), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run("mod", "init", "service")
	run("mod", "edit", "-replace", "github.com/redquorum/locks="+library)
	for _, b := range block.FindAllStringSubmatch(readAll(t, "README.md"), -1) {
		switch code := b[2]; {
		case isTestFile(code):
			save("main_test.go", code)
			run("test", "-mod=readonly", ".")
			tested = true
		case isProgram(code):
			save("main.go", code)
			run("build", "-mod=readonly", ".") // TestReadme_QuickStartRuns runs it
		case strings.HasPrefix(code, "go get "):
			command, _, _ := strings.Cut(code, "\n")
			run(strings.Fields(command)[1:]...)
		}
	}
	if !tested {
		t.Error("the README shows no test")
	}
}
