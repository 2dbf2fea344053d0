package env

import (
	"context"
	"errors"
	"io"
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

func TestFailoverOptions(t *testing.T) {
	type options struct {
		hasDialer                bool
		dialTimeout, readTimeout time.Duration
	}
	for address, want := range map[string]options{
		"redis+sentinel://a:1?master_name=m":                  {false, 0, time.Second},
		"redis+sentinel://a:1?master_name=m&read_timeout=1m":  {false, 0, time.Minute},
		"rediss+sentinel://a:1?master_name=m":                 {true, 0, time.Second},
		"rediss+sentinel://a:1?master_name=m&dial_timeout=1m": {true, time.Minute, time.Second},
	} {
		m, err := parseAddress(address)
		if err != nil {
			t.Fatal(err)
		}
		opt := m.failoverOptions(time.Second)
		if got := (options{opt.Dialer != nil, opt.DialTimeout, opt.ReadTimeout}); got != want {
			t.Errorf("%s: got %+v, want %+v", address, got, want)
		}
	}
}

func TestNewClient_CancelsHandshakeWithHungMaster(t *testing.T) {
	t.Parallel()
	hung, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer hung.Close()
	cert, key := redistest.Certificate(t)
	port := redistest.FreePort(t)
	redistest.StartConfigured(t, "sentinel monitor m "+strings.Replace(hung.Addr().String(), ":", " ", 1)+" 1", "--sentinel",
		"--tls-port", port, "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", cert)
	s := Settings{URLs: []string{"rediss+sentinel://127.0.0.1:" + port + "?master_name=m&dial_timeout=1h"}, CA: cert, Cert: cert, Key: key}
	masters, err := s.Masters()
	if err != nil {
		t.Fatal(err)
	}
	client, _ := masters[0].NewClient(time.Minute).(*redis.Client)
	defer client.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		_, err := client.Options().Dialer(ctx, "tcp", "")
		ended <- err
	}()
	conn := acceptHandshake(t, hung)
	cancel()
	if _, err := io.Copy(io.Discard, conn); err != nil {
		t.Fatalf("the socket is still open: %v", err)
	}
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want context.Canceled", err)
	}
}

// acceptHandshake returns the first connection that begins with TLS, which those of the Sentinel do not. Reads fail after a minute.
func acceptHandshake(t *testing.T, l *net.TCPListener) net.Conn {
	t.Helper()
	const handshakeRecord = 22
	deadline := time.Now().Add(time.Minute)
	_ = l.SetDeadline(deadline)
	for {
		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		_ = conn.SetDeadline(deadline)
		var first [1]byte
		if _, _ = conn.Read(first[:]); first[0] == handshakeRecord {
			return conn
		}
	}
}
