package redisnode

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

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
	p.mu.Unlock()
	for _, l := range p.subscribers() {
		l.OnNext(auth.NewBasicCredentials("x", password))
	}
}

func (p *tokenProvider) subscribers() []auth.CredentialsListener {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.listeners)
}

// Azure and AWS issue tokens that last an hour or less, and close a connection when its token expires.
func TestCredentials_ApplyToNewConnections(t *testing.T) {
	t.Parallel()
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
	redistest.Eventually(t, "one subscription remains", func() bool { return len(p.subscribers()) == 1 })
	if _ = n.Close(); len(p.subscribers()) > 0 {
		t.Error("a subscription has outlived the node")
	}
}

// After an error, Azure's provider notifies nobody until all have unsubscribed, which its other users may never do.
func TestCredentials_SurviveFailedRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := new(tokenProvider)
		n := new(pipeServer).open(t, redis.Options{StreamingCredentialsProvider: p})
		wantReply(t, n, 0)
		p.subscribers()[0].OnError(errors.New("renewal failed"))
		synctest.Wait()
		if len(p.subscribers()) > 0 {
			t.Error("the node keeps the provider from resuming")
		}
		for _, want := range []string{"one", "two"} {
			p.password = want
			if _, password, err := n.streamedCredentials(t.Context()); password != want || err != nil {
				t.Errorf("password %q, %v, want %q", password, err, want)
			}
			synctest.Wait()
			if len(p.subscribers()) != 1 {
				t.Errorf("%d subscriptions, want 1", len(p.subscribers()))
			}
		}
	})
}
