package miniredis_test

import (
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

func TestFastForwardExpiresKeysButEndsNoLease(t *testing.T) {
	server := miniredis.RunT(t)
	client := locktest.OpenURLs(t, []string{"redis://" + server.Addr()})
	lease, err := client.Mutex("a", redlock.WithTTL(time.Hour)).Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	server.FastForward(2 * time.Hour)
	if server.Exists("lock:a") || lease.Validity() == 0 {
		t.Errorf("the key exists: %v; the lease is valid for %v", server.Exists("lock:a"), lease.Validity())
	}
}
