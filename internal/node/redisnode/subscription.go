package redisnode

import (
	"context"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// pingInterval is how long the listener waits for a message before it asks whether the server is still there.
	pingInterval = 5 * time.Second
	// minBackoff and maxWait are the shortest and the longest pause between two attempts to subscribe. Each pause is
	// twice as long as the last.
	minBackoff = 100 * time.Millisecond
	maxBackoff = 5 * time.Second
	// permanentBackoff is the pause if somebody has to change something first.
	permanentBackoff = 30 * time.Second
	// wrappedSubscribeTimeout is the limit of a listener over a user's client, which has limits of its own.
	wrappedSubscribeTimeout = 5 * time.Second
)

// subscription receives the messages on one channel, over its own connection. One goroutine subscribes, calls heard and
// state, and subscribes again if the connection is lost.
//
// go-redis would subscribe again by itself, and tell nobody. So a PubSub has only one connection, and the first error
// ends both.
type subscription struct {
	node      *Node
	channel   string
	onMessage func(message string)
	onState   func(err error)

	timeout          time.Duration // for connecting, for a handshake, for an answer
	pingInterval     time.Duration
	permanentBackoff time.Duration // permanentWait

	ctx    context.Context // ends with the listener or the node
	cancel context.CancelFunc

	callbackMu sync.Mutex // held while heard or state runs
	stopped    bool

	dialer *dialer // nil for a user's client

	// Only for the goroutine:
	reported bool // state was called
	up       bool // the last call of state was with nil
}

// Listen calls heard with each message on the channel. It calls state with nil when a subscription is confirmed, and
// with the reason when there is none for now. Listen returns at once: a goroutine does the I/O and makes all calls.
func (n *Node) Listen(channel string, onMessage func(message string), onState func(err error)) (stop func()) {
	return n.startSubscription(n.newSubscription(channel, onMessage, onState))
}

func (n *Node) newSubscription(channel string, onMessage func(message string), onState func(err error)) *subscription {
	s := &subscription{
		node: n, channel: channel, onMessage: onMessage, onState: onState,
		timeout: wrappedSubscribeTimeout, pingInterval: pingInterval, permanentBackoff: permanentBackoff,
	}
	s.ctx, s.cancel = context.WithCancel(n.queue.ctx)
	if n.dialer != nil {
		s.timeout = n.dialer.timeout
		s.dialer = newDialer(n.opt, s.timeout)
	}
	return s
}

// startSubscription runs the listener, and returns the function that ends it.
func (n *Node) startSubscription(s *subscription) (stop func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.queue.ctx.Err() != nil { // Serve may no longer wait for this one, but it only has to say that the client is closed
		go s.run()
	} else {
		n.background.Go(s.run)
	}
	return s.stop
}

// stop ends the listener, and waits for a call that is running. It does not wait for the goroutine: this may hang in a
// user's client until that client's limits end it. Serve waits for it.
func (s *subscription) stop() {
	s.callbackMu.Lock()
	s.stopped = true
	s.callbackMu.Unlock()
	s.cancel()
}

func (s *subscription) run() {
	backoff := minBackoff
	for s.ctx.Err() == nil {
		err := s.subscribe()
		if s.up {
			backoff = minBackoff
		}
		s.reportState(s.node.queue.maskContextError(err))
		pause := backoff
		if _, permanent := classifyError(err); permanent {
			pause = s.permanentBackoff
		} else {
			backoff = min(2*backoff, maxBackoff)
		}
		select {
		case <-time.After(pause):
		case <-s.ctx.Done():
		}
	}
	s.reportState(errClosed)
}

// reportState calls state if something has changed.
func (s *subscription) reportState(err error) {
	if s.reported && s.up == (err == nil) {
		return
	}
	s.reported, s.up = true, err == nil
	s.runCallback(func() { s.onState(err) })
}

// runCallback calls f, unless the listener was stopped.
func (s *subscription) runCallback(f func()) {
	s.callbackMu.Lock()
	defer s.callbackMu.Unlock()
	if !s.stopped {
		f()
	}
}

// subscribe makes a connection, subscribes, and receives messages until this ends. It returns the reason.
func (s *subscription) subscribe() error {
	var pubsub *redis.PubSub
	open := func(ctx context.Context, client redis.UniversalClient) error {
		pubsub = client.Subscribe(ctx) // without a channel it does no I/O, so that no error gets lost
		err := pubsub.Subscribe(ctx, s.channel)
		if err != nil {
			_ = pubsub.Close()
		}
		return err
	}
	if s.dialer == nil {
		ctx, cancel := context.WithTimeout(s.ctx, s.timeout)
		defer cancel()
		if err := open(ctx, s.node.client); err != nil {
			return err
		}
		return s.receiveMessages(pubsub)
	}
	sess, err := s.node.openSession(s.ctx, s.dialer, s.node.opt)
	if err != nil {
		return err
	}
	if err := s.node.handshake(s.ctx, sess, func(ctx context.Context) error { return open(ctx, sess.client) }); err != nil {
		return err
	}
	defer func() { _ = sess.Close() }()
	return s.receiveMessages(pubsub)
}

// pubSubReply is what go-redis returns for something that the server sent.
type pubSubReply struct {
	value any
	err   error
}

// receiveMessages receives messages until the connection ends. A goroutine reads them without a time limit. A limit in the middle
// of a message would lose it, and go-redis would take the rest for something else.
func (s *subscription) receiveMessages(pubsub *redis.PubSub) error {
	ctx, cancel := context.WithCancel(s.ctx)
	replies := make(chan pubSubReply)
	var reader sync.WaitGroup
	reader.Go(func() { readPubSub(ctx, pubsub, replies) })
	defer reader.Wait()
	defer func() { _ = pubsub.Close() }()
	defer cancel() // first, as go-redis may be connecting, and Close waits for that
	subscribed, awaitingReply := false, true
	timer := time.NewTimer(s.timeout)
	defer timer.Stop()
	for {
		select {
		case r := <-replies:
			if r.err != nil && (!subscribed || !isServerError(r.err)) {
				return r.err
			}
			switch v := r.value.(type) {
			case *redis.Subscription:
				subscribed = true
				s.reportState(nil)
			case *redis.Message:
				s.runCallback(func() { s.onMessage(v.Payload) })
			}
			awaitingReply = !subscribed
			timer.Reset(s.pingInterval)
		case <-timer.C:
			if awaitingReply {
				return errNoReply
			}
			if err := pubsub.Ping(ctx); err != nil {
				return err
			}
			awaitingReply = true
			timer.Reset(s.timeout)
		case <-ctx.Done():
			return errClosed
		}
	}
}

// readPubSub passes on what comes, until the connection fails.
func readPubSub(ctx context.Context, pubsub *redis.PubSub, replies chan<- pubSubReply) {
	for {
		v, err := pubsub.Receive(ctx)
		select {
		case replies <- pubSubReply{v, err}:
		case <-ctx.Done():
			return
		}
		if err != nil && !isServerError(err) {
			return
		}
	}
}
