package redisnode

import (
	"context"

	"github.com/redis/go-redis/v9/auth"
)

// streamedCredentials gets the credentials for one login from the user's streaming provider. The connection keeps them
// until the server closes it. Given the provider, go-redis would log in again after each renewal, on a connection that
// redigo has taken over.
//
// Each login subscribes anew, because a provider may stop renewing after an error, even for later subscribers. The
// subscription lasts until the next one exists, because a provider may renew its token only while it has subscribers.
func (n *Node) streamedCredentials(context.Context) (user, password string, err error) {
	subscribed, cancel := context.WithCancel(n.queue.ctx)
	l := &credentialListener{cancel}
	credentials, unsubscribe, err := n.opt.StreamingCredentialsProvider.Subscribe(l)
	if err != nil {
		cancel()
		return "", "", err
	}
	n.background.Go(func() { // not in OnError, during which the provider may hold its mutex
		<-subscribed.Done()
		if unsubscribe != nil {
			_ = unsubscribe()
		}
	})
	if previous := n.listener.Swap(l); previous != nil {
		previous.cancel()
	}
	user, password = credentials.BasicAuth()
	return user, password, nil
}

// credentialListener is one subscription. Providers tell subscriptions apart by their listeners.
type credentialListener struct{ cancel context.CancelFunc }

// OnNext ignores a renewal, which the next login gets when it subscribes.
func (*credentialListener) OnNext(auth.Credentials) {}

// OnError unsubscribes. Azure's provider resumes its renewals only after its last subscriber has left.
func (l *credentialListener) OnError(error) { l.cancel() }
