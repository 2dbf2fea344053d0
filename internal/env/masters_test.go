package env

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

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
