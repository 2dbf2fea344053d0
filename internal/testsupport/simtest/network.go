package simtest

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
)

// clockSyncDelay is how long after a restart a host's clock is synchronized.
const clockSyncDelay = 300 * time.Millisecond

const defaultNodeTimeout = 50 * time.Millisecond

var (
	errStopped = errors.New("connection refused")
	errReset   = errors.New("connection reset")
	errTimeout = errors.New("no answer within the node timeout")
	errClosed  = errors.New("the client is closed")
)

// A network owns the masters and injects their faults.
type network struct {
	plan    *Plan
	start   time.Time
	masters []*memnode.Master
	history *History

	mu        sync.Mutex
	busyUntil []time.Duration // by master: see Plan.Cost
}

func newNetwork(p *Plan, history *History) *network {
	n := &network{plan: p, start: history.start, history: history, busyUntil: make([]time.Duration, p.Nodes)}
	for i := range p.Nodes {
		m := memnode.NewMaster(fmt.Sprintf("n%d", i+1))
		m.ClockRate(p.Rates[i])
		if len(p.Offsets) > 0 {
			m.ClockStep(p.Offsets[i])
		}
		if p.Deployed {
			m.Establish("lock")
		}
		n.masters = append(n.masters, m)
	}
	for _, f := range p.Faults {
		if f.Kind == Stop || f.Kind == Wipe {
			time.AfterFunc(drift.TimerDelay(f.At), func() { n.kill(f) })
			time.AfterFunc(f.At+f.For, func() { n.restart(f) })
		}
	}
	return n
}

// deliverVote completes a call and records whether a release, its question or a reclaim was answered.
func (n *network) deliverVote(c *node.Call, v node.Vote) {
	switch {
	case c.Op.Kind == node.Reclaim:
		n.history.recordReclaimVote(c, v)
	case c.Op.Kind != node.Release:
	case v.Verdict == node.Unknown:
		n.history.missedRelease.Store(c.Op.Holder, true)
	default:
		n.history.recordAnswer(c.Op.Holder)
	}
	c.Answer(v)
}

func (n *network) now() time.Duration { return time.Since(n.start) }

// kill applies a Stop or Wipe fault. Subscribers notice when the master stops.
func (n *network) kill(f Fault) {
	if !f.Flush {
		n.masters[f.Node].Stop()
	}
	if f.Kind != Wipe {
		return
	}
	if m := n.masters[f.Node]; f.Partial {
		for _, key := range m.Keys() {
			if key != node.RecordKey("lock") && !strings.HasSuffix(key, ":grace") {
				m.Evict(key)
			}
		}
	} else {
		m.Wipe()
	}
	n.history.recordWipe(f.Node)
}

func (n *network) restart(f Fault) {
	if until := n.plan.faultEnd(n.now(), -1, f.Node, Stop, Wipe); until == 0 {
		n.masters[f.Node].Start()
	}
	// New masters vote at once, so an earlier step would violate assumption 2.
	if f.Behind > 0 && n.history.anyVoted.Load() {
		n.masters[f.Node].ClockStep(-f.Behind)
		time.AfterFunc(clockSyncDelay, func() {
			n.masters[f.Node].ClockStep(f.Behind)
			n.history.recordStep(f)
		})
	}
}

// hasLease reports whether master i stores the lease, even if the master is down.
func (n *network) hasLease(i int, l Lock, holder string) bool {
	op := node.Op{Kind: node.Verify, Primitive: l.Kind, Slot: -1, Holder: holder}
	for _, name := range l.Names {
		keys, _ := node.NewKeys("lock", name) // the client has validated the name
		op.Keys = append(op.Keys, keys.For(op.Primitive))
	}
	if op.Primitive == node.Reader { // verifying a writer as a reader would downgrade it
		op.Primitive = node.Writer
		if n.masters[i].Run(&op).Verdict == node.Granted {
			return true
		}
		op.Primitive = node.Reader
	}
	return n.masters[i].Run(&op).Verdict != node.Refused
}
