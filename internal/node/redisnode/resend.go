package redisnode

import (
	"slices"

	"github.com/redquorum/locks/internal/node"
)

// answerOrResend answers c with v, or schedules it to be resent. An acquire must never run after its own release, so
// once one call is resent, the later ones are too. A granted call is answered immediately. It is also repeated, since
// it may have run too early, unless it sets a lock: no release would know that the repetition may still arrive (I5).
func (p *pipelinedConn) answerOrResend(c *node.Call, v node.Vote, resend bool) {
	defer p.pending.Done()
	if len(p.resends) == 0 && !resend {
		c.Answer(v)
		return
	}
	op := c.Op
	if v.Ticket > 0 && op.Ticket != nil && op.Ticket.New {
		c.Op = withStoredTicket(*op)
	}
	removedCopy := op.Kind == node.Release && v.Copied // a repetition would not find it
	switch {
	case v.Verdict != node.Granted && !removedCopy:
		p.resends = append(p.resends, c)
	case setsLock(op):
		p.cancelResends(op.Holder)
		c.Answer(v)
	default:
		if op.Kind == node.Release {
			p.cancelResends(op.Holder)
		}
		c.Answer(v)
		p.resends = append(p.resends, &node.Call{Op: op})
	}
	p.needsResend.Store(true)
	p.queue.wake()
}

func setsLock(op *node.Op) bool { return op.Kind == node.Acquire || op.Kind == node.Repair }

// withStoredTicket returns op for a server that has already stored its ticket. A grant does not remove a ticket marked
// as new, which would then block other waiters until it expires.
func withStoredTicket(op node.Op) *node.Op {
	ticket := *op.Ticket
	ticket.New = false
	op.Ticket, op.Cache = &ticket, nil
	return &op
}

// cancelResends refuses the acquires and repairs of holder that are waiting to be resent. A later call was granted, and
// they would move its permit to another slot (I2) or undo its release (I5).
func (p *pipelinedConn) cancelResends(holder string) {
	p.resends = slices.DeleteFunc(p.resends, func(c *node.Call) bool {
		if !setsLock(c.Op) || c.Op.Holder != holder {
			return false
		}
		c.Answer(node.Vote{Verdict: node.Refused, Reason: node.Tombstoned})
		return true
	})
}

// flushResends drains the pipeline, then resends calls until none is left.
func (p *pipelinedConn) flushResends() {
	p.pending.Wait()
	for p.needsResend.Swap(false) {
		resends, withSource := p.resends, p.noScript
		p.resends, p.noScript = nil, false
		for calls := range slices.Chunk(resends, maxInflight) {
			p.send(calls, withSource)
			p.pending.Wait()
		}
	}
}
