package docs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// The examples of these packages need servers, so they say "Prints" where go test expects "Output".
func TestExamples_PrintWhatTheyClaim(t *testing.T) {
	servers := redistest.Start(t, 4)
	runnable := strings.NewReplacer("// Prints:", "// Output:", "localhost:6379", servers[3].Addr,
		"localhost:7001", servers[0].Addr, "localhost:7002", servers[1].Addr, "localhost:7003", servers[2].Addr)
	for _, pkg := range []string{"redlock", "redlock/cachelock"} {
		dir, args := t.TempDir(), []string{"test", "-vet=off", "-v", "-run=^Example"}
		paths, _ := filepath.Glob(filepath.Join(root, pkg, "example*_test.go")) // the pattern is valid
		for _, path := range paths {
			source, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			name := filepath.Join(dir, filepath.Base(path))
			if err := os.WriteFile(name, []byte(runnable.Replace(string(source))), 0o600); err != nil {
				t.Fatal(err)
			}
			args = append(args, name)
		}
		out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "--- PASS: Example ") {
			t.Errorf("%s: %v\n%s", pkg, err, out)
		}
	}
}
