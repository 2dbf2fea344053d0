package env

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// Secrets and files end with a line feed. Pods that share a template may have an empty value where others have a real
// one.
func TestRead_TrimsWhiteSpace(t *testing.T) {
	for _, v := range (&Settings{}).variables() {
		text := "5s"
		switch v.name {
		case RestartGuard:
			text = "off"
		case NoKeyPrefix:
			text = "false"
		case Nodes:
			text = " redis://a, redis://b:1/2 ,,unix:///tmp/s "
		}
		t.Setenv(v.name, " "+text+"\r\n")
	}
	var s Settings
	if err := s.Read(); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(s.URLs, []string{"redis://a", "redis://b:1/2", "unix:///tmp/s"}) {
		t.Errorf("%q", s.URLs)
	}
	for _, text := range []string{s.User, s.Password, s.CA, s.Cert, s.Key, s.Prefix, s.Label, s.TTL.String(), s.MaxTTL.String(), s.NodeTimeout.String()} {
		if text != "5s" {
			t.Errorf("%q", text)
		}
	}
	for _, v := range s.variables() {
		t.Setenv(v.name, " \n")
	}
	s = Settings{Prefix: "lock"}
	if err := s.Read(); err != nil || s.Prefix != "lock" || s.URLs != nil || s.TTL != 0 {
		t.Errorf("of nothing: %+v, %v", s, err)
	}
}

func TestRead_RejectsQuotes(t *testing.T) {
	for _, v := range (&Settings{}).variables() {
		for _, quote := range []string{`"`, "'"} {
			t.Setenv(v.name, quote+"hunter2"+quote)
			err := (&Settings{}).Read()
			if err == nil || !strings.Contains(err.Error(), v.name+" stands in quotes") || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%s: %v", v.name, err)
			}
		}
		t.Setenv(v.name, "")
	}
	_, err := (&Settings{URLs: []string{"redis://a", `"redis://b"`}}).Masters()
	if err == nil || !strings.Contains(err.Error(), `character "\""`) {
		t.Error(err)
	}
}

func TestRead_QuotesValueUpToEqualsSign(t *testing.T) {
	for _, name := range []string{"REDLOCK_TTL", "REDLOCK_MAX_TTL", "REDLOCK_NODE_TIMEOUT", RestartGuard, NoKeyPrefix, keyPrefix} {
		for value, want := range map[string]string{
			"1 DB_PASSWORD={{secret}}":     `"1 DB_PASSWORD=..."`,
			"1 DB_PASSWORD=secret=secret;": `"1 DB_PASSWORD=..."`,
			"1 ; seconds":                  `"1 ; seconds"`,
		} {
			t.Setenv(name, value)
			got := fmt.Sprint(new(Settings).Read())
			if !strings.HasPrefix(got, name) || !strings.Contains(got, want) || strings.Contains(got, "secret") {
				t.Errorf("%s=%s: got %s, want %s", name, value, got, want)
			}
		}
		t.Setenv(name, "")
	}
}

func TestRead_RejectsJoinedVariable(t *testing.T) {
	for _, v := range new(Settings).variables() {
		for _, value := range []string{
			"secretREDLOCK_PASSWORD=secret", "secret REDLOCK_PASSWORD=secret", "secret\rREDLOCK_MAX_TTL=secret",
			`"secret"REDLOCK_KEY_PREFIX=secret`, "REDLOCK_LABEL=secret", "secretREDLOCK_TOKEN=",
		} {
			t.Setenv(v.name, value)
			got := fmt.Sprint(new(Settings).Read())
			if !strings.HasPrefix(got, v.name) || !strings.Contains(got, "line break") || strings.Contains(got, "secret") {
				t.Errorf("%s=%q: got %s, want an error that names only the variable", v.name, value, got)
			}
			overridden := Settings{Name: func(string) string { return "--flag" }}
			if err := overridden.Read(); err != nil {
				t.Errorf("%s=%q with a flag: %v", v.name, value, err)
			}
		}
		t.Setenv(v.name, "")
	}
}

func TestRead_AcceptsOtherAssignments(t *testing.T) {
	for _, value := range []string{"app=web", "c2VjcmV0==", "redlock_env=prod", "REDLOCK_PROD", "REDLOCK=1", "REDLOCK_PROD:zone=a"} {
		for _, name := range []string{Password, keyPrefix, "REDLOCK_LABEL"} {
			t.Setenv(name, value)
		}
		var s Settings
		if err := s.Read(); err != nil || s.Password != value || s.Prefix != value || s.Label != value {
			t.Errorf("%s: got %+v, %v", value, s, err)
		}
	}
}

func TestVariables_Documented(t *testing.T) {
	page, err := os.ReadFile("../../docs/operations.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range (&Settings{}).variables() {
		if !strings.Contains(string(page), "| `"+v.name+"` |") {
			t.Errorf("docs/operations.md does not list %s", v.name)
		}
	}
}
