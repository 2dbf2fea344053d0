package env_test

import (
	"errors"
	"io/fs"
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

func TestMasters_ShowsOnlyValueThatIsPath(t *testing.T) {
	const key = "-----BEGIN PRIVATE KEY-----\nsecret\n-----END PRIVATE KEY-----"
	existing := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(existing, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for value, isShown := range map[string]bool{
		existing: true, "secret.pem": true, "/secret/a.crt": true, "/my secret/a.key": true,

		key: false, strings.ReplaceAll(key, "\n", `\n`): false, key + "\na.key": false, strings.Repeat("secret/+", 1000): false,
		"secret": false, "secret.pem.old": false, "secretkey": false, "a.pem PASSWORD=secret CERT=b.pem": false,
	} {
		for variable, s := range map[string]env.Settings{
			"REDLOCK_TLS_CA":   {CA: value},
			"REDLOCK_TLS_CERT": {Cert: value, Key: "missing.key"},
			"REDLOCK_TLS_KEY":  {Cert: "missing.crt", Key: value},
		} {
			_, err := s.Masters()
			if err == nil || !strings.Contains(err.Error(), variable) || strings.Contains(err.Error(), "secret") != isShown {
				t.Errorf("%s=%.80q: %.200v", variable, value, err)
			}
		}
	}
	if _, err := (&env.Settings{Key: "secret"}).Masters(); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want the cause", err)
	}
}
