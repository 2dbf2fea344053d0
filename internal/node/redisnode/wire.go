package redisnode

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/script"
)

// maxFlight limits how many calls wait for an answer over one connection. If the master is frozen, all of them are in
// doubt.
const maxFlight = 256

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

// wire sends calls over a connection while earlier ones still wait for their answers. So a call takes one round trip,
// however many others there are. A goroutine reads the replies, and answers the calls in order.
//
// The lane's goroutine calls room, send, sendAgain and close.
type wire struct {
	lane   *lane
	conn   conn
	writer script.Writer
	reader sync.WaitGroup
	ops    []*node.Op // scratch space of send

	flight  chan sentCall  // the calls that were sent, in order
	pending sync.WaitGroup // for their answers
	timing  sync.Mutex     // held while the deadline is set

	spent atomic.Bool // the connection must be replaced
	stale atomic.Bool // there are calls in again

	rejectedAt atomic.Pointer[time.Time] // when the server last rejected a batch as a whole

	// The reader owns these while calls are in flight:
	again    []*node.Call // to send again, because the server lacked a script or rejected a batch
	noScript bool         // it lacked a script
}

// sentCall is a call in flight.
type sentCall struct {
	*node.Call
	last bool // of the calls that share a command, and so a reply
}

func newWire(l *lane, c conn) *wire {
	w := &wire{lane: l, conn: c, flight: make(chan sentCall, maxFlight)}
	w.reader.Go(w.read)
	return w
}

// room returns how many calls can be sent. If there is no room, it waits until there is.
func (w *wire) room() int {
	if len(w.flight) == maxFlight {
		w.pending.Wait()
	}
	return maxFlight - len(w.flight)
}

// send sends the calls, with the digests of their scripts or with the full text. There must be room for them. If the
// connection fails, the reader answers them.
func (w *wire) send(calls []*node.Call, whole bool) {
	w.pending.Add(len(calls))
	w.ops = w.ops[:0]
	for _, c := range calls {
		w.ops = append(w.ops, adapt(w.conn, c.Op))
	}
	for sent := 0; sent < len(calls); {
		batch := script.NextBatch(w.ops[sent:])
		if at := w.rejectedAt.Load(); at != nil && time.Since(*at) < batchPause {
			batch = batch[:1]
		}
		w.write(w.writer.Batch(batch, whole), calls[sent:sent+len(batch)])
		sent += len(batch)
	}
	clear(w.ops)
	_ = w.conn.Flush()
}

// write buffers the command that runs calls.
func (w *wire) write(command []any, calls []*node.Call) {
	for i, c := range calls {
		w.flight <- sentCall{c, i == len(calls)-1}
		if len(w.flight) == 1 { // later calls must not postpone the timeout of this one
			w.expect() // before anything is written, as this may hang
		}
	}
	name, _ := command[0].(string)
	_ = w.conn.Send(name, command[1:]...)
}

// sendAgain waits for all answers, and sends the calls in again until none is left.
func (w *wire) sendAgain() {
	w.pending.Wait()
	for w.stale.Swap(false) {
		again, whole := w.again, w.noScript
		w.again, w.noScript = nil, false
		for calls := range slices.Chunk(again, maxFlight) {
			w.send(calls, whole)
			w.pending.Wait()
		}
	}
}

// close waits for all answers, and closes the connection.
func (w *wire) close() {
	w.sendAgain()
	_ = w.conn.Close()
	close(w.flight)
	w.reader.Wait()
}

// expect sets the time limit of the next answer, or none if no call is in flight.
func (w *wire) expect() {
	w.timing.Lock()
	defer w.timing.Unlock()
	var deadline time.Time
	if len(w.flight) > 0 {
		deadline = time.Now().Add(w.lane.limit)
	}
	_ = w.conn.SetReadDeadline(deadline)
}

// read answers the calls until the connection ends, and then those that get no answer. It always waits for a reply, so
// that it notices when the server closes the connection.
func (w *wire) read() {
	err := w.answer()
	w.spend()
	for c := range w.flight {
		c.Answer(node.Unanswered(w.lane.own(err)))
		w.pending.Done()
	}
}

// answer answers the calls until the connection fails.
func (w *wire) answer() error {
	var b replyBatch
	for {
		reply, err := w.conn.Receive()
		if err != nil && !isAnswer(err) {
			return err
		}
		if len(w.flight) == 0 { // the server has sent something that nobody asked for
			return errLost
		}
		b.take(w.flight)
		w.expect()
		if err != nil {
			w.reject(b.calls, err)
		} else if err := w.deliver(&b, reply); err != nil {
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
func (b *replyBatch) take(flight <-chan sentCall) {
	b.calls, b.ops = b.calls[:0], b.ops[:0]
	for c := range flight {
		b.calls, b.ops = append(b.calls, c.Call), append(b.ops, c.Op)
		if c.last {
			return
		}
	}
}

// deliver answers the calls of b. It fails if the reply seems to belong to another command, as no part of it and no
// later reply can be trusted then.
func (w *wire) deliver(b *replyBatch, reply any) (err error) {
	b.votes = script.DecodeBatch(b.votes[:0], b.ops, reply, w.failed)
	for i := range b.votes {
		if b.votes[i].Delivery != node.Replied {
			err = b.votes[i].Err
		}
	}
	for i, c := range b.calls {
		if err != nil {
			b.votes[i] = node.Unanswered(err)
		}
		w.give(c, b.votes[i], false)
	}
	return err
}

// reject handles an error reply to the command of calls. The cause may be a single key of a batch, such as one without
// ACL permission, so its calls are sent again one by one.
func (w *wire) reject(calls []*node.Call, err error) {
	noScript := redis.HasErrorPrefix(err, "NOSCRIPT")
	if noScript {
		w.noScript = true
	} else if len(calls) > 1 {
		w.rejectedAt.Store(new(time.Now()))
	}
	v := w.failed(err)
	for _, c := range calls {
		w.give(c, v, noScript || len(calls) > 1)
	}
}

// failed returns the vote for an error reply.
func (w *wire) failed(err error) node.Vote {
	if redis.IsReadOnlyError(err) {
		// The master has become a replica. If it becomes a master again, it may have other data. A new connection asks
		// about that.
		w.spend()
	}
	_, permanent := fromServer(err)
	return node.Failed(err, permanent)
}

// give answers a call, unless it must be sent again. An acquire must not come after its own release. So if one call is
// sent again, all later ones are too. What was granted stands, but a release may have come too early.
func (w *wire) give(c *node.Call, v node.Vote, resend bool) {
	defer w.pending.Done()
	if len(w.again) == 0 && !resend {
		c.Answer(v)
		return
	}
	op := c.Op
	if v.Ticket > 0 && op.Ticket != nil && op.Ticket.New {
		c.Op = withStoredTicket(*op)
	}
	if v.Verdict == node.Granted {
		if op.Kind == node.Acquire {
			w.cancelResends(op.Holder)
		}
		c.Answer(v)
		c = &node.Call{Op: op}
	}
	if v.Verdict != node.Granted || op.Kind != node.Acquire {
		w.again = append(w.again, c)
	}
	w.stale.Store(true)
	w.lane.wake()
}

// withStoredTicket returns op for a server that has its ticket. A grant does not remove a ticket that counts as new,
// which would then block other waiters until it expires.
func withStoredTicket(op node.Op) *node.Op {
	ticket := *op.Ticket
	ticket.New = false
	op.Ticket, op.Cache = &ticket, nil
	return &op
}

// cancelResends refuses the acquires of holder that wait to be sent again. A later one was granted, and they would move its
// permit to another slot (I2).
func (w *wire) cancelResends(holder string) {
	w.again = slices.DeleteFunc(w.again, func(c *node.Call) bool {
		if c.Op.Kind != node.Acquire || c.Op.Holder != holder {
			return false
		}
		c.Answer(node.Vote{Verdict: node.Refused, Reason: node.Tombstoned})
		return true
	})
}

// spend tells the lane to replace the connection.
func (w *wire) spend() {
	w.spent.Store(true)
	w.lane.wake()
}
