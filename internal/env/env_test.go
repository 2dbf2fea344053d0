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
			"1 REDLOCK_PASSWORD={{secret}}": `"1 REDLOCK_PASSWORD=..."`,
			"1 DB_PASSWORD=secret=secret;":  `"1 DB_PASSWORD=..."`,
			"1 ; seconds":                   `"1 ; seconds"`,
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

func TestRead_KeepsJoinedPasswordOutOfAddresses(t *testing.T) {
	for list, want := range map[string]string{
		"a:1,unix:///s REDLOCK_PASSWORD=secret":                      "/s REDLOCK_PASSWORD=...",
		"redis+sentinel://a:1?master_name=m REDLOCK_PASSWORD=secret": "a:1/m REDLOCK_PASSWORD=...",
		"redis://:REDLOCK_PASSWORD=secret@a:1":                       "a:1",
	} {
		_, masters, err := readNodes(t, list)
		if err != nil {
			t.Fatal(err)
		}
		if got := masters[len(masters)-1].Addresses()[0]; got != want {
			t.Errorf("%s: got %q, want %q", list, got, want)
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
