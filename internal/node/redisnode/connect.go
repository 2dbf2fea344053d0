package redisnode

import (
	"errors"
	"slices"
	"time"

	"github.com/redquorum/locks/internal/node"
)

const (
	// reconnectDelay is the time between two attempts to reach a node that is down.
	reconnectDelay = 100 * time.Millisecond
	// reconnectWindow is how long the lane tries to reach such a node after the last call for it.
	reconnectWindow = 10 * time.Second
	// maxIdle is how long after the last call a connection is still used. After that, a firewall may have dropped it
	// silently.
	maxIdle = 30 * time.Second
)

// FailoverLag is how long calls may still go to a master that has been replaced, provided that a Sentinel answers.
const FailoverLag = time.Second

// pendingLogin is a login in the background. It can outlast the calls that waited for it.
type pendingLogin struct {
	began time.Time
	done  chan struct{} // closed when conn or err is set
	conn  conn
	err   error
}

func (p *pendingLogin) finished() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// wait reports whether the login finishes within timeout.
func (p *pendingLogin) wait(timeout time.Duration) bool {
	select {
	case <-p.done:
		return true
	case <-time.After(timeout):
		return false
	}
}

// startLogin starts a login, unless one is in flight.
func (l *lane) startLogin() {
	if l.pending != nil {
		return
	}
	p := &pendingLogin{began: time.Now(), done: make(chan struct{})}
	l.pending = p
	go func() {
		p.conn, p.err = l.login(l.ctx)
		close(p.done)
		l.wake()
	}()
}

// finishLogin switches to the connection of a finished login, and sends the calls that have waited for it.
func (l *lane) finishLogin() error {
	p := l.pending
	l.pending = nil
	if p.err != nil {
		l.failed = time.Now()
		if !errors.Is(p.err, errSentinel) { // the Sentinel may have named another master
			l.disconnect()
		}
		return p.err
	}
	l.disconnect() // waits for the calls in flight, so that none is overtaken
	l.wire, l.born, l.sent, l.used = newWire(l, p.conn), p.began, time.Now(), false
	l.mu.Lock()
	l.down = nil
	l.mu.Unlock()
	l.send(true)
	return nil
}

// discardLogin closes the connection of a login in flight. The lane's context must have ended.
func (l *lane) discardLogin() {
	if p := l.pending; p != nil {
		<-p.done
		if p.err == nil {
			_ = p.conn.Close()
		}
	}
}

// connect waits for a new connection. If there is none in time, the queued calls fail, but a slow login goes on.
func (l *lane) connect() {
	waiting, _ := l.takeRecheck()
	l.startLogin()
	if !l.pending.wait(l.limit * 7 / 2) { // just before rounds time out, so that their errors name the cause
		l.failWaiting(waiting, l.stalled())
	} else if err := l.finishLogin(); err != nil {
		l.failWaiting(waiting, err)
		select {
		case <-time.After(reconnectDelay):
		case <-l.ctx.Done():
		}
	}
}

// failWaiting marks the node as down after a failed connection attempt. If reconnect was called during the attempt, only
// the n calls that were queued at its start fail.
func (l *lane) failWaiting(n int, err error) {
	v := l.unreached(err)
	var failed []*node.Call
	l.mu.Lock()
	if l.recheck {
		failed = slices.Clone(l.queue[:n])
		l.queue = slices.Delete(l.queue, 0, n)
	} else {
		failed = l.markDown(v)
	}
	l.mu.Unlock()
	answer(failed, v)
}

// reconnect makes the next calls wait for a new connection attempt, or for proof that the current connection works.
func (l *lane) reconnect() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.down, l.recheck = nil, true
}

// takeRecheck returns the number of queued calls, and whether reconnect was called since the last time.
func (l *lane) takeRecheck() (queued int, recheck bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	recheck, l.recheck = l.recheck, false
	return len(l.queue), recheck
}

// isExpired reports whether the connection is too old, or has been idle for too long.
func (l *lane) isExpired() bool {
	return !l.failover && (time.Since(l.sent) > l.idle || l.life > 0 && time.Since(l.born) > l.life)
}

// replaceBroken closes a broken connection. It connects again at once only if the old one has carried calls: otherwise
// an idle client would reconnect forever to a server that closes idle connections.
func (l *lane) replaceBroken() {
	l.disconnect()
	if l.used {
		l.connect()
	}
}

// followMaster keeps the lane on the master that the Sentinels name, which only a new connection reveals. It starts a
// replacement after half of FailoverLag, and after all of it holds calls back until the replacement is up. Only if the
// Sentinel does not answer within the node timeout does the old connection stay in use.
//
// It reports whether calls must wait for the new connection.
func (l *lane) followMaster() bool {
	age := time.Since(l.born)
	if age < FailoverLag/2 || time.Since(l.failed) < FailoverLag/2 {
		return false
	}
	l.startLogin()
	switch {
	case age < FailoverLag:
		return false
	case l.pending.wait(l.limit - time.Since(l.pending.began)):
		return true
	case errors.Is(l.stalled(), errSentinel):
		return false
	default:
		l.disconnect()
		return true
	}
}

func (l *lane) disconnect() {
	if l.wire != nil {
		l.wire.close()
		l.wire = nil
	}
}
