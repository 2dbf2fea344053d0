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

	flight  chan *node.Call // the calls that were sent, in order
	pending sync.WaitGroup  // for their answers
	timing  sync.Mutex      // held while the deadline is set

	spent atomic.Bool  // the connection must be replaced
	stale atomic.Bool  // there are calls in again
	again []*node.Call // to send again, as the server has dropped their scripts; the reader's while calls are in flight
}

func newWire(l *lane, c conn) *wire {
	w := &wire{lane: l, conn: c, flight: make(chan *node.Call, maxFlight)}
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
	for _, c := range calls {
		command := w.writer.Command(c.Op, whole)
		w.flight <- c
		if len(w.flight) == 1 { // later calls must not postpone the timeout of this one
			w.expect() // before anything is written, as this may hang
		}
		name, _ := command[0].(string)
		_ = w.conn.Send(name, command[1:]...)
	}
	_ = w.conn.Flush()
}

// sendAgain waits for all answers, and sends calls again with the full text of their scripts, if there are any.
func (w *wire) sendAgain() {
	w.pending.Wait()
	again := w.again
	w.again = nil
	w.stale.Store(false)
	for calls := range slices.Chunk(again, maxFlight) {
		w.send(calls, true)
		w.pending.Wait()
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
	for {
		reply, err := w.conn.Receive()
		if err != nil && !isAnswer(err) {
			return err
		}
		select {
		case c := <-w.flight:
			w.expect()
			v := w.vote(c.Op, reply, err)
			w.give(c, v)
			if v.Fate != node.Done { // the reply seems to belong to another command, so no other one can be trusted
				return v.Err
			}
		default: // the server has sent something that nobody asked for
			return errLost
		}
	}
}

func (w *wire) vote(op *node.Op, reply any, err error) node.Vote {
	if err == nil {
		return script.Decode(op, reply)
	}
	if redis.IsReadOnlyError(err) {
		// The master has become a replica. If it becomes a master again, it may have other data. A new connection asks
		// about that.
		w.spend()
	}
	_, permanent := fromServer(err)
	return node.Failed(err, permanent)
}

// give answers a call, unless it must be sent again. An acquire must not come after its own release. So if the server
// does not know the script of a call, all later ones are sent again too. What was granted stands, but a release may have
// come too early.
func (w *wire) give(c *node.Call, v node.Vote) {
	defer w.pending.Done()
	if len(w.again) == 0 && !redis.HasErrorPrefix(v.Err, "NOSCRIPT") {
		c.Answer(v)
		return
	}
	op := c.Op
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

// cancelResends refuses the acquires of holder that wait to be sent again. A later one was granted, and they would move its
// permit to another slot (I2).
func (w *wire) cancelResends(holder string) {
	w.again = slices.DeleteFunc(w.again, func(c *node.Call) bool {
		if c.Op.Kind != node.Acquire || c.Op.Holder != holder {
			return false
		}
		c.Answer(node.Vote{Verdict: node.Refused, Reason: node.Gone})
		return true
	})
}

// spend tells the lane to replace the connection.
func (w *wire) spend() {
	w.spent.Store(true)
	w.lane.wake()
}
