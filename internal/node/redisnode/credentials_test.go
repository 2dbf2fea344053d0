package redisnode

import (
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// tokenProvider is a streaming credentials provider with renewable passwords.
type tokenProvider struct {
	mu        sync.Mutex
	password  string
	listeners []auth.CredentialsListener
}

func (p *tokenProvider) Subscribe(l auth.CredentialsListener) (auth.Credentials, auth.UnsubscribeFunc, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listeners = append(p.listeners, l)
	return auth.NewBasicCredentials("x", p.password), func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if i := slices.Index(p.listeners, l); i >= 0 {
			p.listeners = slices.Delete(p.listeners, i, i+1)
		}
		return nil
	}, nil
}

func (p *tokenProvider) renew(password string) {
	p.mu.Lock()
	p.password = password
	listeners := slices.Clone(p.listeners)
	p.mu.Unlock()
	for _, l := range listeners {
		l.OnNext(auth.NewBasicCredentials("x", password))
	}
}

func (p *tokenProvider) wantListeners(t *testing.T, want int) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.listeners) != want {
		t.Errorf("%d subscriptions, want %d", len(p.listeners), want)
	}
}

// Azure and AWS issue tokens that last an hour or less, and close a connection when its token expires.
func TestCredentials_ApplyToNewConnections(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	s.ACL(t, "x on >one ~* &* +@all")
	p := &tokenProvider{password: "one"}
	n := serve(t, new(ServerRegistry).Open(s.Addr, &redis.Options{Addr: s.Addr, StreamingCredentialsProvider: p}, timeout))
	e, _ := listen(t, n, nil)
	e.wantUp(t)
	a := newVoteRecorder()
	works := func() {
		t.Helper()
		n.Put(call(a, node.Verify, "x", "a"))
		if v := a.next(t); v.Err != nil {
			t.Fatal(v.Err)
		}
	}
	works()
	logins := s.Calls("hello")
	s.ACL(t, "x <one >two")
	p.renew("two")
	for range 100 {
		works()
	}
	if again := s.Calls("hello") - logins + s.Calls("auth"); again != 0 {
		t.Errorf("%d logins while the connections were good", again)
	}
	for range 5 {
		if err := s.DB.Do(t.Context(), "CLIENT", "KILL", "USER", "x").Err(); err != nil {
			t.Fatal(err)
		}
		_ = e.wantDown(t)
		e.wantUp(t)
		works()
	}
	p.wantListeners(t, 1)
	_ = n.Close()
	p.wantListeners(t, 0)
}

func TestCredentials_ResubscribesAfterError(t *testing.T) {
	p := &tokenProvider{password: "one"}
	s := &credentialStream{provider: p}
	for _, want := range []string{"one", "two"} {
		if _, password, err := s.latest(t.Context()); password != want || err != nil {
			t.Errorf("password %q, %v, want %q", password, err, want)
		}
		p.wantListeners(t, 1)
		p.password = "two"
		p.listeners[0].OnError(errors.New("renewal failed"))
	}
}
