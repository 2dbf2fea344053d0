//go:build unix

package doctor_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestDoctor_ComparesTTLWithMaxTTL(t *testing.T) {
	t.Parallel()
	const guarded = "REDLOCK_RESTART_GUARD=on "
	nodes := redistest.URLs(redistest.Start(t, 3, "--appendonly", "yes"))
	for _, tt := range []struct {
		masters          int
		env, flags, want string
	}{
		{1, guarded + "REDLOCK_MAX_TTL=8s", "", "warning: the default TTL of 10s exceeds the maximum TTL of 8s"},
		{1, guarded + "REDLOCK_TTL=2m", "", "warning: the TTL of 2m0s exceeds the maximum TTL of 1m0s"},
		{1, guarded + "REDLOCK_TTL=9s", "--max-ttl 8s", "warning: the TTL of 9s exceeds the maximum TTL of 8s"},
		{1, guarded, "--max-ttl 8s", "note: the default TTL of 10s exceeds the maximum TTL of 8s"},
		{3, "REDLOCK_TTL=2m", "", "note: the TTL of 2m0s exceeds the maximum TTL of 1m0s"},
		{1, guarded + "REDLOCK_MAX_TTL=8s REDLOCK_TTL=8s", "", ""},
		{1, guarded, "", ""},
		{1, "REDLOCK_MAX_TTL=8s", "", ""},
	} {
		r := clitest.StartWithEnv(t, strings.Fields(tt.env), nodes[:tt.masters], strings.Fields("doctor --node-timeout 3s "+tt.flags)...)
		r.Wait()
		if out := r.Stdout.String(); out == "" || regexp.MustCompile(`.* exceeds .*`).FindString(out) != tt.want {
			t.Errorf("%+v:\n%s%s", tt, out, r.Stderr.String())
		}
	}
}
