package env

import (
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
