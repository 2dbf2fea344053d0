package env

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/redistest"
)

// Secrets and files end with a line feed. Pods that share a template may have an empty value where others have a real
// one.
func TestRead_TrimsWhiteSpace(t *testing.T) {
	for _, v := range (&Settings{}).variables() {
		text := "5s"
		switch v.name {
		case RestartGuard:
			text = "off"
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
	if _, err := (&Settings{URLs: []string{"redis://a", `"redis://b"`}}).Masters(); err == nil || !strings.Contains(err.Error(), "remove the quotes") {
		t.Error(err)
	}
}

func TestMasters_URLPasswordWins(t *testing.T) {
	s := Settings{URLs: []string{"redis://a", "redis://own@b", "redis://own:secret@c", "redis://:secret@d"}, User: "locker", Password: "a/b#c?d%e,f"}
	masters, err := s.Masters()
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"locker a/b#c?d%e,f", "own a/b#c?d%e,f", "own secret", " secret"} {
		if got := masters[i].Server.Username + " " + masters[i].Server.Password; got != want {
			t.Errorf("%s: %q, want %q", s.URLs[i], got, want)
		}
	}
}

func TestMasters_RejectsUnusableCertificates(t *testing.T) {
	cert, key := redistest.Certificate(t)
	other, _ := redistest.Certificate(t)
	none := filepath.Join(t.TempDir(), "none.pem")
	secure := []string{"rediss://a", "rediss://b"}
	for _, tt := range []struct {
		Settings
		want []string // in the error; nil: no error
	}{
		{Settings{URLs: secure, CA: cert, Cert: cert, Key: key}, nil},
		{Settings{URLs: secure, CA: none}, []string{tlsCA, none}},
		{Settings{URLs: secure, CA: key}, []string{tlsCA, key, "no certificate"}},
		{Settings{URLs: secure, Cert: none, Key: key}, []string{tlsCert, none}},
		{Settings{URLs: secure, Cert: cert, Key: none}, []string{tlsKey, none}},
		{Settings{URLs: secure, Cert: cert}, []string{tlsKey, cert}},
		{Settings{URLs: secure, Key: key}, []string{tlsCert, key}},
		{Settings{URLs: secure, Cert: other, Key: key}, []string{tlsCert, other, tlsKey, key}},
		{Settings{URLs: []string{"rediss://a", "redis://b"}, CA: cert}, []string{"master 2 of 2", "rediss://"}},
		{Settings{URLs: []string{"unix:///s"}, Cert: cert, Key: key}, []string{"master 1 of 1", "rediss://"}},
	} {
		_, err := tt.Masters()
		if (err == nil) != (tt.want == nil) {
			t.Errorf("%+v: %v", tt.Settings, err)
		}
		for _, part := range tt.want {
			if err != nil && !strings.Contains(err.Error(), part) {
				t.Errorf("%v, want %q", err, part)
			}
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
