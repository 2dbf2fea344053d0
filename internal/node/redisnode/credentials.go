package redisnode

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9/auth"
)

// credentialStream keeps one subscription to a streaming credentials provider, which may renew its token only while it
// has subscribers. New connections use the latest credentials, and keep them until the server closes them.
//
// If go-redis did this, it would log in again whenever the credentials are renewed, and block the connection meanwhile.
// It would also panic when it replaces a borrowed connection, as it has no provider for the new one.
type credentialStream struct {
	provider auth.StreamingCredentialsProvider

	mu      sync.Mutex // never held during a call to the provider, which may hang
	current *credentialListener
	closed  bool
}

// latest returns the latest credentials. It subscribes on first use, and again after the provider has reported an
// error.
func (s *credentialStream) latest(context.Context) (user, password string, err error) {
	s.mu.Lock()
	l := s.current
	s.mu.Unlock()
	if l == nil || l.failed.Load() {
		if l, err = s.subscribe(); err != nil {
			return "", "", err
		}
	}
	user, password = (*l.credentials.Load()).BasicAuth()
	return user, password, nil
}

// subscribe replaces the current subscription.
func (s *credentialStream) subscribe() (*credentialListener, error) {
	l := new(credentialListener)
	initial, unsubscribe, err := s.provider.Subscribe(l)
	if err != nil {
		return nil, err
	}
	l.credentials.CompareAndSwap(nil, &initial) // a renewal may have arrived already
	l.unsubscribe = unsubscribe

	obsolete := l
	s.mu.Lock()
	if !s.closed {
		obsolete, s.current = s.current, l
	}
	s.mu.Unlock()
	obsolete.close()
	return l, nil
}

func (s *credentialStream) close() {
	s.mu.Lock()
	l := s.current
	s.closed = true
	s.mu.Unlock()
	l.close()
}

// credentialListener is one subscription. Providers tell subscriptions apart by their listeners.
type credentialListener struct {
	credentials atomic.Pointer[auth.Credentials]
	failed      atomic.Bool
	unsubscribe auth.UnsubscribeFunc
}

// OnNext stores renewed credentials.
func (l *credentialListener) OnNext(c auth.Credentials) {
	l.credentials.Store(&c)
	l.failed.Store(false)
}

// OnError records that renewals may have stopped.
func (l *credentialListener) OnError(error) { l.failed.Store(true) }

func (l *credentialListener) close() {
	if l != nil && l.unsubscribe != nil {
		_ = l.unsubscribe()
	}
}
