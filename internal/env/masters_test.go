package env

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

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

func TestFailoverOptions_LimitDialOnlyWithTLS(t *testing.T) {
	for address, want := range map[string]time.Duration{
		"redis+sentinel://a:1?master_name=m":                  0,
		"rediss+sentinel://a:1?master_name=m":                 5 * time.Second,
		"rediss+sentinel://a:1?master_name=m&dial_timeout=1m": time.Minute,
	} {
		m, err := parseAddress(address)
		if err != nil {
			t.Fatal(err)
		}
		if got := m.failoverOptions(time.Second).DialTimeout; got != want {
			t.Errorf("%s: got %v, want %v", address, got, want)
		}
	}
}

func TestNewClient_EndsHandshakeWithHungMaster(t *testing.T) {
	t.Parallel()
	hung, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts its connections, and nothing replies
	if err != nil {
		t.Fatal(err)
	}
	defer hung.Close()
	cert, key := redistest.Certificate(t)
	port := redistest.FreePort(t)
	redistest.StartConfigured(t, "sentinel monitor m "+strings.Replace(hung.Addr().String(), ":", " ", 1)+" 1", "--sentinel",
		"--tls-port", port, "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", cert)
	s := Settings{URLs: []string{"rediss+sentinel://127.0.0.1:" + port + "?master_name=m"}, CA: cert, Cert: cert, Key: key}
	masters, err := s.Masters()
	if err != nil {
		t.Fatal(err)
	}
	client, _ := masters[0].NewClient(time.Minute).(*redis.Client)
	defer client.Close()
	ended := make(chan error, 1)
	go func() {
		_, err := client.Options().Dialer(t.Context(), "tcp", "")
		ended <- err
	}()
	select {
	case err := <-ended:
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}
	case <-time.After(time.Minute):
		t.Error("the dial does not end")
	}
}
