package redistest

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
)

var version = sync.OnceValue(func() string {
	out, _ := exec.Command("redis-server", "--version").Output() // such as Redis server v=7.0.15 sha=…
	return string(out)
})

// requiredArgs returns the arguments that a server of that version needs. Since Redis 8.12, a cluster node without TLS
// starts only with this option, which older servers and Valkey reject.
func requiredArgs(version string) []string {
	var major, minor int
	_, _ = fmt.Sscanf(version, "Redis server v=%d.%d", &major, &minor)
	if major > 8 || major == 8 && minor >= 12 {
		return []string{"--cluster-bus-port-protected-mode", "no"}
	}
	return nil
}

// supportedArgs drops arguments that an old server neither supports nor needs: channel permissions on Redis 6.0, and
// the --enable options before 7.0.
func supportedArgs(args []string) []string {
	return slices.DeleteFunc(slices.Clone(args), func(arg string) bool {
		return strings.Contains(version(), " v=6.0.") && (arg == "allchannels" || arg == "resetchannels" || strings.HasPrefix(arg, "&")) ||
			strings.Contains(version(), " v=6.") && strings.HasPrefix(arg, "--enable-")
	})
}

// ACL runs ACL SETUSER with a rule, such as "name on >password ~* &* +@all". If the rule forbids all channels and
// the server cannot do so, it skips the test.
func (s *Server) ACL(tb testing.TB, rule string) {
	tb.Helper()
	words := strings.Fields(rule)
	if slices.Contains(words, "resetchannels") && !strings.Contains(rule, " &") && strings.Contains(version(), " v=6.0.") {
		tb.Skip("Redis 6.0 has no channel permissions")
	}
	args := []any{"ACL", "SETUSER"}
	for _, word := range supportedArgs(words) {
		args = append(args, word)
	}
	if err := s.DB.Do(tb.Context(), args...).Err(); err != nil {
		tb.Fatal(err)
	}
}
