package redlock_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

func TestOpenEnv_AppliesVariables(t *testing.T) {
	servers := redistest.Start(t, 3)
	t.Setenv("REDLOCK_NODES", " "+strings.Join(redistest.URLs(servers), " , ")+",")
	t.Setenv("REDLOCK_TTL", "30s")
	t.Setenv("REDLOCK_MAX_TTL", "50s")
	t.Setenv("REDLOCK_NODE_TIMEOUT", "3s")
	t.Setenv("REDLOCK_KEY_PREFIX", "jobs\n")
	t.Setenv("REDLOCK_LABLE", "web")
	var log locktest.Log
	c, err := redlock.OpenEnv(log.Option())
	locktest.WantErr(t, err, nil)
	defer c.Close()
	l := locktest.Acquire(t, c.Mutex("a"))
	keyTTL := func(key string) time.Duration { // on the first master, which may lag behind the quorum
		redistest.Eventually(t, "the master stores key "+key, func() bool {
			return servers[0].DB.Exists(t.Context(), key).Val() == 1
		})
		return servers[0].DB.PTTL(t.Context(), key).Val()
	}
	if ttl := keyTTL("jobs:a"); ttl > 30*time.Second {
		t.Errorf("the key jobs:a has a TTL of %v", ttl)
	}
	locktest.WantErr(t, l.Extend(t.Context(), 51*time.Second), nil)
	redistest.Eventually(t, "the long-lock warning is logged", func() bool {
		return strings.Contains(log.String(), "lasts=51s maxTTL=50s")
	})
	if !strings.Contains(log.String(), `the variable \"REDLOCK_LABLE\" is unknown`) {
		t.Errorf("the log does not name the unknown variable: %s", log.String())
	}
	locktest.Release(t, l)

	own, err := redlock.OpenEnv(redlock.WithKeyPrefix(""), redlock.WithTTL(40*time.Second))
	locktest.WantErr(t, err, nil)
	defer own.Close()
	defer locktest.Release(t, locktest.Acquire(t, own.Mutex("b")))
	if ttl := keyTTL("b"); ttl > 40*time.Second {
		t.Errorf("the key b has a TTL of %v", ttl)
	}

	t.Setenv("REDLOCK_KEY_PREFIX", "") // empty must mean the same as unset
	usual, err := redlock.OpenEnv()
	locktest.WantErr(t, err, nil)
	defer usual.Close()
	defer locktest.Release(t, locktest.Acquire(t, usual.Mutex("c")))
	keyTTL("lock:c")

	t.Setenv("REDLOCK_NO_KEY_PREFIX", "true")
	bare, err := redlock.OpenEnv()
	locktest.WantErr(t, err, nil)
	defer bare.Close()
	defer locktest.Release(t, locktest.Acquire(t, bare.Mutex("d")))
	keyTTL("d")
	for _, values := range [][2]string{{"true", "jobs"}, {"sure", ""}} {
		t.Setenv("REDLOCK_NO_KEY_PREFIX", values[0])
		t.Setenv("REDLOCK_KEY_PREFIX", values[1])
		_, err = redlock.OpenEnv()
		locktest.WantErr(t, err, redlock.ErrInvalid)
	}
}

// After a certificate rotation, the next connection presents the new certificate.
func TestOpenEnv_ReloadsCertificate(t *testing.T) {
	server, addr, cert, key := redistest.StartTLS(t)
	for name, value := range map[string]string{
		"NODES": "rediss://" + addr, "TLS_CA": cert, "TLS_CERT": cert + ".own", "TLS_KEY": key + ".own",
	} {
		t.Setenv("REDLOCK_"+name, value)
	}
	install := func(cert2, key2 string) {
		for to, from := range map[string]string{cert + ".own": cert2, key + ".own": key2} {
			text, err := os.ReadFile(from)
			locktest.WantErr(t, err, nil)
			locktest.WantErr(t, os.WriteFile(to, text, 0o600), nil)
		}
	}
	install(redistest.Certificate(t)) // not trusted by the server
	c, err := redlock.OpenEnv(locktest.WithRedisTimeout)
	locktest.WantErr(t, err, nil)
	defer c.Close()
	_, err = c.Mutex("open").TryAcquire(t.Context())
	locktest.WantErr(t, err, redlock.ErrNoQuorum)
	install(cert, key)
	locktest.WantUsable(t, c, server.DB)
}

func TestOpenEnv_InvalidValues(t *testing.T) {
	for name, value := range map[string]string{
		"REDLOCK_NODES": " ,", "REDLOCK_TTL": "30", "REDLOCK_MAX_TTL": "soon", "REDLOCK_NODE_TIMEOUT": "1m",
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("REDLOCK_NODES", "redis://a,redis://b,redis://c")
			t.Setenv(name, value)
			_, err := redlock.OpenEnv()
			locktest.WantErr(t, err, redlock.ErrInvalid)
			if name != "REDLOCK_NODE_TIMEOUT" && !strings.Contains(err.Error(), name) {
				t.Error(err)
			}
		})
	}
}
