package simtest

import (
	"cmp"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// mishap is what goes wrong with a batch.
type mishap uint8

const (
	none    mishap = iota
	lost           // it does not arrive
	unheard        // its answer does not arrive
	late           // the client gives it up, and then it arrives
	torn           // the connection breaks after a part has arrived
	again          // some scripts are missing, so the rest is sent again
	slow           // it takes longer
	mishaps
)

// latest is how late something can arrive.
const latest = 100 * patience

// batch is a group of calls on their way to a master and back.
type batch struct {
	*link
	chance      uint64
	queued      time.Duration // until it is sent; until then, more calls can join it, and others can be dropped
	there, back time.Duration
	fate        mishap
	calls       []sent
	limit       time.Duration // when the client gives up
	votes       []node.Vote
}

// sent is a call under way. The call forgets its operation when it is answered.
type sent struct {
	call *node.Call
	op   *node.Op
}

// draw decides how long the batch takes, and what goes wrong with it.
func (b *batch) draw() {
	p := b.net.plan
	far := p.Clients[b.client].Far
	b.queued, b.there, b.back = time.Duration(1+b.pick(1, 1e5)), far+b.spread(2, p.Reach), far+b.spread(3, p.Reach)
	if b.pick(4, 2) == 0 { // it stays queued most of the time
		b.queued, b.there = b.there, b.queued
	}
	if float64(b.pick(5, 1<<20)) < p.Loss*(1<<20) && !b.net.log.calm.Load() {
		b.fate = mishap(1 + b.pick(6, uint64(mishaps-1)))
	}
	if b.fate == slow {
		b.there += b.spread(7, p.timeout())
	}
}

// pick returns a random number below n. what is the purpose.
func (b *batch) pick(what, n uint64) uint64 { return mix(b.chance, what) % n }

// spread returns a random duration up to limit, usually a short one.
func (b *batch) spread(what uint64, limit time.Duration) time.Duration {
	part := float64(b.pick(what, 1<<30)) / (1 << 30)
	return time.Duration(part * part * part * float64(limit))
}

// soon returns a short random pause, for a moment at which many things happen.
func (b *batch) soon() time.Duration { return time.Duration(1 + b.pick(12, 1e6)) }

// send sends the calls that wait.
func (b *batch) send() {
	p, now := b.net.plan, b.net.now()
	if end := p.ends(now, b.client, b.node, Pause); end > 0 { // the client does not run
		time.AfterFunc(end-now+b.soon(), b.send)
		return
	}
	if b.calls = b.take(); len(b.calls) == 0 {
		b.done()
		return
	}
	b.limit = now + p.timeout()
	if p.ends(now, b.client, b.node, Slow) > 0 {
		b.there += b.spread(8, 2*p.timeout())
	}
	switch {
	case p.ends(now, b.client, b.node, Cut, Kill) > 0, b.fate == lost:
		b.answerAt(b.limit, errNoAnswer)
	case b.fate == late:
		time.AfterFunc(p.timeout()+b.spread(9, latest-p.timeout()), func() { b.execute(b.calls) })
		b.answerAt(b.limit, errNoAnswer)
	default:
		time.AfterFunc(b.there, b.arrive)
	}
}

// arrive runs the batch on the master.
func (b *batch) arrive() {
	p, now := b.net.plan, b.net.now()
	answered := now + b.back
	switch end := p.ends(now, b.client, b.node, Freeze); {
	case p.ends(now, b.client, b.node, Stop, Wipe) > 0:
		b.answerAt(min(answered, b.limit), errReset)
		return
	case end > 0 && end+b.back < b.limit: // it waits a little
		time.AfterFunc(end-now+b.soon(), b.arrive)
		return
	case end > 0:
		time.AfterFunc(end-now+b.soon(), func() { b.execute(b.calls) })
		b.answerAt(b.limit, errNoAnswer)
		return
	}
	switch b.fate {
	case torn:
		ran := int(b.pick(10, uint64(len(b.calls))))
		b.votes = b.execute(b.calls[:ran])
		b.votes = b.votes[:b.pick(11, uint64(ran+1))]
		b.answerAt(min(answered, b.limit), errReset)
		return
	case again:
		b.votes = b.repeat(int(b.pick(10, uint64(len(b.calls)))))
	default:
		b.votes = b.execute(b.calls)
	}
	if b.fate == unheard || answered > b.limit {
		b.votes = nil
		b.answerAt(b.limit, errNoAnswer)
		return
	}
	b.answerAt(answered, nil)
}

// execute runs a batch on the master, without a pause between the operations.
func (b *batch) execute(calls []sent) []node.Vote {
	ops := make([]*node.Op, len(calls))
	for i := range calls {
		op := *calls[i].op
		op.Floor = cmp.Or(op.Floor, b.clock.Now().Wall.UnixMicro()) // for the handshake after a restart
		ops[i] = &op
	}
	votes := make([]node.Vote, 0, len(calls))
	for len(votes) < len(calls) {
		for _, v := range b.conn.RunBatch(ops[len(votes):]) {
			b.net.log.voted(b.link, b.limit-b.net.plan.timeout(), calls[len(votes)].op, v)
			votes = append(votes, v)
		}
	}
	return votes
}

// repeat runs a batch on a master that lacks some scripts, from one call on. All calls from this one on are sent again,
// as in package redisnode.
func (b *batch) repeat(from int) []node.Vote {
	votes := b.execute(b.calls[:from])
	for i := from; i < len(b.calls); i++ {
		vote := node.Vote{}
		if i > from && b.pick(uint64(20+i), 2) == 0 {
			vote = b.execute(b.calls[i : i+1])[0]
		}
		votes = append(votes, vote)
	}
	for i := from; i < len(b.calls); i++ {
		if b.calls[i].op.Kind == node.Acquire && votes[i].Verdict == node.Granted {
			continue
		}
		if vote := b.execute(b.calls[i : i+1])[0]; votes[i].Verdict != node.Granted {
			votes[i] = vote
		}
	}
	return votes
}

// answerAt hands over the votes at this time, or when the client runs again. Calls without a vote are in doubt. why is
// the reason.
func (b *batch) answerAt(at time.Duration, why error) {
	if end := b.net.plan.ends(at, b.client, b.node, Pause); end > 0 {
		at = end + b.soon()
	}
	time.AfterFunc(max(1, at-b.net.now()), func() {
		b.broke(why != nil)
		b.answer(0, why)
	})
}

// answer hands over the votes from call i on, one after the other. Otherwise several things would start at the same
// moment.
func (b *batch) answer(i int, why error) {
	vote := node.Unanswered(why)
	if i < len(b.votes) {
		vote = b.votes[i]
	}
	b.net.answer(b.calls[i].call, vote)
	i++
	if i < len(b.calls) {
		time.AfterFunc(time.Duration(1+b.pick(uint64(100+i), 1000)), func() { b.answer(i, why) })
		return
	}
	b.done()
}
