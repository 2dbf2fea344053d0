package redisnode

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// quiet is how long the listener waits for a message before it asks whether the server is still there.
	quiet = 5 * time.Second
	// firstWait and maxWait are the shortest and the longest pause between two attempts to subscribe. Each pause is
	// twice as long as the last.
	firstWait = 100 * time.Millisecond
	maxWait   = 5 * time.Second
	// permanentWait is the pause if somebody has to change something first.
	permanentWait = 30 * time.Second
	// userLimit is the limit of a listener over a user's client, which has limits of its own.
	userLimit = 5 * time.Second
)

var errLost = errors.New("the connection was lost")

// listener receives the messages on one channel, over its own connection. One goroutine subscribes, calls heard and
// state, and subscribes again if the connection is lost.
//
// go-redis would subscribe again by itself, and tell nobody. So a PubSub has only one connection, and the first error
// ends both.
type listener struct {
	node    *Node
	channel string
	heard   func(message string)
	state   func(err error)

	limit     time.Duration // for connecting, for a handshake, for an answer
	quiet     time.Duration
	permanent time.Duration // permanentWait

	ctx    context.Context // ends with the listener or the node
	cancel context.CancelFunc

	calls   sync.Mutex // held while heard or state runs
	stopped bool

	dialer *dialer // nil for a user's client

	// Only for the goroutine:
	told bool // state was called
	up   bool // the last call of state was with nil
}

// Listen calls heard with each message on the channel. It calls state with nil when a subscription is confirmed, and
// with the reason when there is none for now. Listen returns at once: a goroutine does the I/O and makes all calls.
func (n *Node) Listen(channel string, heard func(message string), state func(err error)) (stop func()) {
	return n.start(n.newListener(channel, heard, state))
}

func (n *Node) newListener(channel string, heard func(message string), state func(err error)) *listener {
	l := &listener{
		node: n, channel: channel, heard: heard, state: state,
		limit: userLimit, quiet: quiet, permanent: permanentWait,
	}
	l.ctx, l.cancel = context.WithCancel(n.lane.ctx)
	if n.dialer != nil {
		l.limit = n.dialer.limit
		l.dialer = newDialer(n.opt, l.limit)
	}
	return l
}

// start runs the listener, and returns the function that ends it.
func (n *Node) start(l *listener) (stop func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.lane.ctx.Err() != nil { // Serve may no longer wait for this one, but it only has to say that the client is closed
		go l.run()
	} else {
		n.background.Go(l.run)
	}
	return l.stop
}

// stop ends the listener, and waits for a call that is running. It does not wait for the goroutine: this may hang in a
// user's client until that client's limits end it. Serve waits for it.
func (l *listener) stop() {
	l.calls.Lock()
	l.stopped = true
	l.calls.Unlock()
	l.cancel()
}

func (l *listener) run() {
	wait := firstWait
	for l.ctx.Err() == nil {
		err := l.subscribe()
		if l.up {
			wait = firstWait
		}
		l.tell(l.node.lane.own(err))
		pause := wait
		if _, permanent := fromServer(err); permanent {
			pause = l.permanent
		} else {
			wait = min(2*wait, maxWait)
		}
		select {
		case <-time.After(pause):
		case <-l.ctx.Done():
		}
	}
	l.tell(errClosed)
}

// tell calls state if something has changed.
func (l *listener) tell(err error) {
	if l.told && l.up == (err == nil) {
		return
	}
	l.told, l.up = true, err == nil
	l.call(func() { l.state(err) })
}

// call calls f, unless the listener was stopped.
func (l *listener) call(f func()) {
	l.calls.Lock()
	defer l.calls.Unlock()
	if !l.stopped {
		f()
	}
}

// subscribe makes a connection, subscribes, and receives messages until this ends. It returns the reason.
func (l *listener) subscribe() error {
	var sub *redis.PubSub
	open := func(ctx context.Context, client redis.UniversalClient) error {
		sub = client.Subscribe(ctx) // without a channel it does no I/O, so that no error gets lost
		err := sub.Subscribe(ctx, l.channel)
		if err != nil {
			_ = sub.Close()
		}
		return err
	}
	if l.dialer == nil {
		ctx, cancel := context.WithTimeout(l.ctx, l.limit)
		defer cancel()
		if err := open(ctx, l.node.client); err != nil {
			return err
		}
		return l.hear(sub)
	}
	s, err := l.node.open(l.ctx, l.dialer, l.node.opt)
	if err != nil {
		return err
	}
	if err := l.node.handshake(l.ctx, s, func(ctx context.Context) error { return open(ctx, s.client) }); err != nil {
		return err
	}
	defer func() { _ = s.Close() }()
	return l.hear(sub)
}

// reply is what go-redis returns for something that the server sent.
type reply struct {
	value any
	err   error
}

// hear receives messages until the connection ends. A goroutine reads them without a time limit. A limit in the middle
// of a message would lose it, and go-redis would take the rest for something else.
func (l *listener) hear(sub *redis.PubSub) error {
	ctx, cancel := context.WithCancel(l.ctx)
	replies := make(chan reply)
	var reader sync.WaitGroup
	reader.Go(func() { read(ctx, sub, replies) })
	defer reader.Wait()
	defer func() { _ = sub.Close() }()
	defer cancel() // first, as go-redis may be connecting, and Close waits for that
	subscribed, asked := false, true
	timer := time.NewTimer(l.limit)
	defer timer.Stop()
	for {
		select {
		case r := <-replies:
			if r.err != nil && (!subscribed || !isAnswer(r.err)) {
				return r.err
			}
			switch v := r.value.(type) {
			case *redis.Subscription:
				subscribed = true
				l.tell(nil)
			case *redis.Message:
				l.call(func() { l.heard(v.Payload) })
			}
			asked = !subscribed
			timer.Reset(l.quiet)
		case <-timer.C:
			if asked {
				return errNoAnswer
			}
			if err := sub.Ping(ctx); err != nil {
				return err
			}
			asked = true
			timer.Reset(l.limit)
		case <-ctx.Done():
			return errClosed
		}
	}
}

// read passes on what comes, until the connection fails.
func read(ctx context.Context, sub *redis.PubSub, replies chan<- reply) {
	for {
		v, err := sub.Receive(ctx)
		select {
		case replies <- reply{v, err}:
		case <-ctx.Done():
			return
		}
		if err != nil && !isAnswer(err) {
			return
		}
	}
}

// isAnswer reports whether the error shows that the server is there. It may refuse a PING, for example.
func isAnswer(err error) bool {
	answered, _ := fromServer(err)
	return answered
}
