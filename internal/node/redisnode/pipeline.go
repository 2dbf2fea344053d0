package redisnode

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/script"
)

// maxInflight limits how many calls wait for an answer over one connection. If the master is frozen, all of them are in
// doubt.
const maxInflight = 256

// batchPause is how long a connection sends no batches after one was rejected.
const batchPause = time.Minute

// conn is a connection. One goroutine may send while another one receives.
type conn interface {
	Send(command string, args ...any) error // may only fill a buffer
	Flush() error
	Receive() (reply any, err error)   // the next reply; a redis.Error if the server has answered with one
	SetReadDeadline(t time.Time) error // for Receive
	Close() error
}

// pipelinedConn sends calls over a connection while earlier ones still wait for their answers. So a call takes one round trip,
// however many others there are. A goroutine reads the replies, and answers the calls in order.
//
// The lane's goroutine calls room, send, sendAgain and close.
type pipelinedConn struct {
	queue  *sendQueue
	conn   conn
	writer script.Writer
	reader sync.WaitGroup
	ops    []*node.Op // scratch space of send

	inflight   chan sentCall  // the calls that were sent, in order
	pending    sync.WaitGroup // for their answers
	deadlineMu sync.Mutex     // held while the deadline is set

	broken      atomic.Bool // the connection must be replaced
	needsResend atomic.Bool // there are calls in again

	rejectedAt atomic.Pointer[time.Time] // when the server last rejected a batch as a whole

	// The reader owns these while calls are in flight:
	resends  []*node.Call // to send again, because the server lacked a script or rejected a batch
	noScript bool         // it lacked a script
}

// sentCall is a call in flight.
type sentCall struct {
	*node.Call
	last bool // of the calls that share a command, and so a reply
}

func newPipelinedConn(q *sendQueue, c conn) *pipelinedConn {
	p := &pipelinedConn{queue: q, conn: c, inflight: make(chan sentCall, maxInflight)}
	p.reader.Go(p.readLoop)
	return p
}

// awaitCapacity returns how many calls can be sent. If there is no awaitCapacity, it waits until there is.
func (p *pipelinedConn) awaitCapacity() int {
	if len(p.inflight) == maxInflight {
		p.pending.Wait()
	}
	return maxInflight - len(p.inflight)
}

// send sends the calls, with the digests of their scripts or with the full text. There must be room for them. If the
// connection fails, the reader answers them.
func (p *pipelinedConn) send(calls []*node.Call, withSource bool) {
	p.pending.Add(len(calls))
	p.ops = p.ops[:0]
	for _, c := range calls {
		p.ops = append(p.ops, adaptToSlots(p.conn, c.Op))
	}
	for sent := 0; sent < len(calls); {
		batch := script.NextBatch(p.ops[sent:])
		if at := p.rejectedAt.Load(); at != nil && time.Since(*at) < batchPause {
			batch = batch[:1]
		}
		p.writeCommand(p.writer.Batch(batch, withSource), calls[sent:sent+len(batch)])
		sent += len(batch)
	}
	clear(p.ops)
	_ = p.conn.Flush()
}

// writeCommand buffers the command that runs calls.
func (p *pipelinedConn) writeCommand(command []any, calls []*node.Call) {
	for i, c := range calls {
		p.inflight <- sentCall{c, i == len(calls)-1}
		if len(p.inflight) == 1 { // later calls must not postpone the timeout of this one
			p.resetDeadline() // before anything is written, as this may hang
		}
	}
	name, _ := command[0].(string)
	_ = p.conn.Send(name, command[1:]...)
}

// close waits for all answers, and closes the connection.
func (p *pipelinedConn) close() {
	p.flushResends()
	_ = p.conn.Close()
	close(p.inflight)
	p.reader.Wait()
}

// resetDeadline sets the time limit of the next answer, or none if no call is in flight.
func (p *pipelinedConn) resetDeadline() {
	p.deadlineMu.Lock()
	defer p.deadlineMu.Unlock()
	var deadline time.Time
	if len(p.inflight) > 0 {
		deadline = time.Now().Add(p.queue.timeout)
	}
	_ = p.conn.SetReadDeadline(deadline)
}

// readLoop answers the calls until the connection ends, and then those that get no answer. It always waits for a reply, so
// that it notices when the server closes the connection.
func (p *pipelinedConn) readLoop() {
	err := p.readReplies()
	p.markBroken()
	for c := range p.inflight {
		c.Answer(node.Unanswered(p.queue.maskContextError(err)))
		p.pending.Done()
	}
}

// readReplies answers the calls until the connection fails.
func (p *pipelinedConn) readReplies() error {
	var b replyBatch
	for {
		reply, err := p.conn.Receive()
		if err != nil && !isServerError(err) {
			return err
		}
		if len(p.inflight) == 0 { // the server has sent something that nobody asked for
			return errConnLost
		}
		b.take(p.inflight)
		p.resetDeadline()
		if err != nil {
			p.handleErrorReply(b.calls, err)
		} else if err := p.handleReply(&b, reply); err != nil {
			return err
		}
		clear(b.calls) // otherwise answered calls would stay in memory
	}
}

// replyBatch holds the calls that one reply belongs to. Its memory is reused.
type replyBatch struct {
	calls []*node.Call
	ops   []*node.Op
	votes []node.Vote
}

// take fills b with the calls of the oldest command in flight.
func (b *replyBatch) take(inflight <-chan sentCall) {
	b.calls, b.ops = b.calls[:0], b.ops[:0]
	for c := range inflight {
		b.calls, b.ops = append(b.calls, c.Call), append(b.ops, c.Op)
		if c.last {
			return
		}
	}
}

// handleReply answers the calls of b. It fails if the reply seems to belong to another command, as no part of it and no
// later reply can be trusted then.
func (p *pipelinedConn) handleReply(b *replyBatch, reply any) (err error) {
	b.votes = script.DecodeBatch(b.votes[:0], b.ops, reply, p.errorVote)
	for i := range b.votes {
		if b.votes[i].Delivery != node.Replied {
			err = b.votes[i].Err
		}
	}
	for i, c := range b.calls {
		if err != nil {
			b.votes[i] = node.Unanswered(err)
		}
		p.answerOrResend(c, b.votes[i], false)
	}
	return err
}

// handleErrorReply handles an error reply to the command of calls. The cause may be a single key of a batch, such as one without
// ACL permission, so its calls are sent again one by one.
func (p *pipelinedConn) handleErrorReply(calls []*node.Call, err error) {
	noScript := redis.HasErrorPrefix(err, "NOSCRIPT")
	if noScript {
		p.noScript = true
	} else if len(calls) > 1 {
		p.rejectedAt.Store(new(time.Now()))
	}
	v := p.errorVote(err)
	for _, c := range calls {
		p.answerOrResend(c, v, noScript || len(calls) > 1)
	}
}

// errorVote returns the vote for an error reply.
func (p *pipelinedConn) errorVote(err error) node.Vote {
	if redis.IsReadOnlyError(err) {
		// The master has become a replica. If it becomes a master again, it may have other data. A new connection asks
		// about that.
		p.markBroken()
	}
	_, permanent := classifyError(err)
	return node.Failed(err, permanent)
}

// markBroken tells the lane to replace the connection.
func (p *pipelinedConn) markBroken() {
	p.broken.Store(true)
	p.queue.wake()
}
