package simtest

import (
	"cmp"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
)

// A batchFault is a network fault that affects a single batch.
type batchFault uint8

const (
	noFault      batchFault = iota
	requestLost             // the batch never arrives
	replyLost               // the batch runs, but its reply never arrives
	lateDelivery            // the batch arrives after the client has timed out
	connReset               // the connection breaks after a prefix has run
	noScript                // a script is not cached, so some calls do not run
	slowDelivery            // the batch is delayed by up to a node timeout
	numBatchFaults
)

// maxDelay bounds the transit time of a late batch.
const maxDelay = 100 * defaultNodeTimeout

// A batch is a group of calls that share one round trip to a master.
type batch struct {
	*link
	seed              uint64
	queued            time.Duration // delay before sending, during which calls can join or be dropped
	outbound, inbound time.Duration
	fault             batchFault
	calls             []sentCall
	deadline          time.Duration // when the client times out
	votes             []node.Vote
	process           string // if not empty, the only one that the connection can reach
}

// A sentCall is a call in flight. It retains the operation, which the call drops once it is answered.
type sentCall struct {
	call *node.Call
	op   *node.Op
}

// drawDelivery chooses the delays and the fault of the batch.
func (b *batch) drawDelivery() {
	p := b.net.plan
	latency := p.Clients[b.client].Latency
	b.queued = time.Duration(1 + b.pick(1, 1e5))
	b.outbound, b.inbound = latency+b.skewedDelay(2, p.Jitter), latency+b.skewedDelay(3, p.Jitter)
	if b.pick(4, 2) == 0 { // spend most of the delay in the queue
		b.queued, b.outbound = b.outbound, b.queued
	}
	if float64(b.pick(5, 1<<20)) < p.Loss*(1<<20) && !b.net.history.lossStopped.Load() {
		b.fault = batchFault(1 + b.pick(6, uint64(numBatchFaults-1)))
	}
	if b.fault == slowDelivery {
		b.outbound += b.skewedDelay(7, p.timeout())
	}
}

// pick returns a pseudorandom number in [0, n) that depends only on the batch and the salt.
func (b *batch) pick(salt, n uint64) uint64 { return mix(b.seed, salt) % n }

// skewedDelay returns a pseudorandom duration below limit, biased toward zero.
func (b *batch) skewedDelay(salt uint64, limit time.Duration) time.Duration {
	part := float64(b.pick(salt, 1<<30)) / (1 << 30)
	return time.Duration(part * part * part * float64(limit))
}

// stagger returns a short delay that orders events that would otherwise be simultaneous.
func (b *batch) stagger() time.Duration { return time.Duration(1 + b.pick(12, 1e6)) }

// send transmits the queued calls, unless the client is paused.
func (b *batch) send() {
	p, now := b.net.plan, b.net.now()
	if end := p.faultEnd(now, b.client, b.node, Pause); end > 0 {
		time.AfterFunc(end-now+b.stagger(), b.send)
		return
	}
	if b.calls = b.takeCalls(); len(b.calls) == 0 {
		b.finishBatch()
		return
	}
	b.deadline = now + p.timeout()
	if p.faultEnd(now, b.client, b.node, Slow) > 0 {
		b.outbound += b.skewedDelay(8, 2*p.timeout())
	}
	switch {
	case p.faultEnd(now, b.client, b.node, Kill) > 0, p.losesRequests(now, b.client, b.node), b.fault == requestLost:
		b.replyAt(b.deadline, errTimeout)
	case p.faultEnd(now, b.client, b.node, Cut) > 0:
		b.fault = replyLost
		time.AfterFunc(drift.TimerDelay(b.outbound), b.awaitTurn)
	case b.fault == lateDelivery:
		time.AfterFunc(p.timeout()+b.skewedDelay(9, maxDelay-p.timeout()), func() { b.execute(b.calls) })
		b.replyAt(b.deadline, errTimeout)
	default:
		time.AfterFunc(drift.TimerDelay(b.outbound), b.awaitTurn)
	}
}

// arrive runs the batch on the master.
func (b *batch) arrive() {
	p, now := b.net.plan, b.net.now()
	answered := now + b.inbound
	switch end := p.faultEnd(now, b.client, b.node, Freeze); {
	case p.faultEnd(now, b.client, b.node, Stop, Wipe) > 0, b.process != "" && b.process != b.conn.RunID():
		b.replyAt(min(answered, b.deadline), errReset)
		return
	case end > 0 && end+b.inbound < b.deadline: // the master thaws before the deadline
		time.AfterFunc(end-now+b.stagger(), b.arrive)
		return
	case end > 0:
		time.AfterFunc(end-now+b.stagger(), func() { b.execute(b.calls) })
		b.replyAt(b.deadline, errTimeout)
		return
	}
	switch b.fault {
	case connReset:
		ran := int(b.pick(10, uint64(len(b.calls))))
		b.votes = b.execute(b.calls[:ran])
		b.votes = b.votes[:b.pick(11, uint64(ran+1))]
		b.replyAt(min(answered, b.deadline), errReset)
		return
	case noScript:
		b.votes = b.executeWithoutScript(int(b.pick(10, uint64(len(b.calls)))))
	default:
		b.votes = b.execute(b.calls)
	}
	if b.fault == replyLost || answered > b.deadline {
		b.votes = nil
		b.replyAt(b.deadline, errTimeout)
		return
	}
	b.replyAt(answered, nil)
}

// execute runs the calls on the master back to back and records the votes.
func (b *batch) execute(calls []sentCall) []node.Vote {
	ops := make([]*node.Op, len(calls))
	for i := range calls {
		op := *calls[i].op
		op.Floor = cmp.Or(op.Floor, b.clock.Now().Wall.UnixMicro()) // for the handshake after a restart
		ops[i] = &op
	}
	votes := make([]node.Vote, 0, len(calls))
	for len(votes) < len(calls) {
		for _, v := range b.conn.RunBatch(ops[len(votes):]) {
			b.net.history.recordVote(b.link, b.deadline-b.net.plan.timeout(), calls[len(votes)].op, v)
			votes = append(votes, v)
		}
	}
	return votes
}

// executeWithoutScript runs the batch on a master that lacks the script of calls[from] and of some later calls. As in
// package redisnode, these fail without having run.
func (b *batch) executeWithoutScript(from int) []node.Vote {
	votes := b.execute(b.calls[:from])
	for i := from; i < len(b.calls); i++ {
		if i > from && b.pick(uint64(20+i), 2) == 0 {
			votes = append(votes, b.execute(b.calls[i:i+1])...)
		} else {
			votes = append(votes, node.NotSent(node.ErrTryAgain))
		}
	}
	b.net.history.recordFailedBatch(b.link)
	return votes
}

// replyAt delivers the votes at the given time, or when a paused client resumes. Calls without a vote fail with cause,
// and their outcome is unknown.
func (b *batch) replyAt(at time.Duration, cause error) {
	if end := b.net.plan.faultEnd(at, b.client, b.node, Pause); end > 0 {
		at = end + b.stagger()
	}
	time.AfterFunc(max(1, at-b.net.now()), func() {
		b.setBroken(cause != nil)
		if cause != nil {
			b.net.history.recordFailedBatch(b.link)
		}
		b.deliverFrom(0, cause)
	})
}

// deliverFrom delivers the votes from index i on, each at its own instant to keep the run deterministic.
func (b *batch) deliverFrom(i int, cause error) {
	vote := node.Unanswered(cause)
	if i < len(b.votes) {
		vote = b.votes[i]
	}
	b.net.deliverVote(b.calls[i].call, vote)
	i++
	if i < len(b.calls) {
		time.AfterFunc(time.Duration(1+b.pick(uint64(100+i), 1000)), func() { b.deliverFrom(i, cause) })
		return
	}
	b.finishBatch()
}
