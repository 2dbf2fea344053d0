package env

import (
	"fmt"
	"strings"
	"testing"
)

func TestWarnings_UnknownVariable(t *testing.T) {
	for name, want := range map[string]string{
		"REDLOCK_RESTARTGUARD":  "Name it " + RestartGuard,
		"redlock-max-ttl":       "Name it REDLOCK_MAX_TTL",
		"REDLOCK_PREFIX":        "Name it " + keyPrefix,
		"\ufeff" + keyPrefix:    "Name it " + keyPrefix,
		keyPrefix + " ":         "Name it " + keyPrefix,
		"REDLOCK_DB":            "in each master's URL",
		"REDLOCK_PASSWORD_FILE": "one of REDLOCK_NODES, ",

		keyPrefix: "", "REDLOCK_TOKEN": "", "MY_REDLOCK_PREFIX": "", "REDLOCKER": "",
		"REDLOCK_0_SERVICE_HOST": "", "REDLOCK_PORT": "", "REDLOCK_PORT_6379_TCP_ADDR": "",
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, "tcp://secret")
			s := Settings{URLs: []string{"a:1"}}
			if warnings := s.Warnings(nil); len(warnings) > 0 {
				t.Errorf("settings that ignore the environment: %q", warnings)
			}
			if err := s.Read(); err != nil {
				t.Fatal(err)
			}
			got := ""
			for _, w := range s.Warnings(nil) {
				if strings.Contains(w.Problem, fmt.Sprintf("%+q", name)) {
					got = fmt.Sprint(w)
				}
			}
			if (got == "") != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "secret") {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}
