package env_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/env"
)

func TestMasters_LimitsPEMFiles(t *testing.T) {
	const limit = 16 << 20
	path := filepath.Join(t.TempDir(), "file.pem")
	for _, size := range []int{limit, limit + 1} {
		if err := os.WriteFile(path, make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
		for variable, s := range map[string]env.Settings{
			"REDLOCK_TLS_CA":   {CA: path},
			"REDLOCK_TLS_CERT": {Cert: path, Key: os.DevNull},
			"REDLOCK_TLS_KEY":  {Cert: os.DevNull, Key: path},
		} {
			_, err := s.Masters()
			if err == nil || !strings.Contains(err.Error(), variable) || strings.Contains(err.Error(), "16 MiB") != (size > limit) {
				t.Errorf("%s of %d bytes: %v", variable, size, err)
			}
		}
	}
}
