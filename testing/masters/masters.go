// Package masters starts real Redis servers for tests. It covers what [github.com/redquorum/locks/testing/fakelock]
// cannot, such as ACL permissions or locks shared with other processes.
package masters

import (
	"testing"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// Start starts n independent redis-server processes on free local ports, without persistence, and waits until they are
// ready. It returns their URLs for [github.com/redquorum/locks/redlock.Open]. The servers stop when the test ends,
// but keep running if the test binary times out or is killed.
//
// The test is skipped in -short mode or if redis-server is not installed. Set REDLOCK_REQUIRE_REDIS, for example in CI,
// to make a missing redis-server a failure.
func Start(tb testing.TB, n int) (urls []string) {
	tb.Helper()
	return redistest.URLs(redistest.Start(tb, n))
}
