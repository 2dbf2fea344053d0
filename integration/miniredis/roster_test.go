package miniredis_test

import (
	"testing"

	"github.com/alicebob/miniredis/v2"

	"github.com/redquorum/locks/internal/testsupport/locktest"
)

// miniredis reports no server IDs, so clients must not conclude that their masters differ.
func TestClientsRaiseNoAlarmOnMiniredis(t *testing.T) {
	urls := []string{"redis://" + miniredis.RunT(t).Addr()}
	var log locktest.Log
	for range 2 {
		client := locktest.OpenURLs(t, urls, log.Option())
		locktest.WantTry(t, client.Mutex("a"), nil)
		if health, err := client.Health(t.Context()); err != nil || health[0].Mismatch != nil {
			t.Errorf("Health: %+v, %v", health, err)
		}
		locktest.WantErr(t, client.Close(), nil)
	}
	if log.String() != "" {
		t.Errorf("log: %s", log.String())
	}
}
