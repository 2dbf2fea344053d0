package simtest

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/redquorum/locks/internal/node"
)

// A printer formats a timeline. It abbreviates holder IDs, and shows tokens and tickets, which are timestamps in
// microseconds, relative to the start of the run.
type printer struct {
	*History
	names map[string]string
}

// Print writes a timeline of the faults, the callers' events and the masters' replies to w.
func (h *History) Print(w io.Writer) {
	p := printer{h, map[string]string{}}
	events := slices.Clone(h.events)
	for _, f := range h.plan.Faults {
		events = append(events, event{at: f.At, client: -1, text: f.String()})
	}
	slices.SortStableFunc(events, func(a, b event) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.client, b.client), cmp.Compare(a.caller, b.caller),
			cmp.Compare(a.node, b.node), compareBool(a.async, b.async))
	})
	for _, e := range events {
		who, text := "", e.text
		switch {
		case e.op != nil:
			who, text = fmt.Sprintf("c%d → n%d", e.client+1, e.node+1), p.formatOp(e.op)+": "+p.formatVote(e.vote)
		case e.client >= 0:
			who = fmt.Sprintf("c%d.%d", e.client+1, e.caller+1)
		}
		for id, name := range p.names {
			text = strings.ReplaceAll(text, id, name)
		}
		_, _ = fmt.Fprintf(w, "%14v  %-8s %s\n", e.at, who, text)
	}
}

// compareBool orders false before true.
func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	default:
		return 1
	}
}

// alias returns the short name of a holder, assigning one on first use.
func (p *printer) alias(id string) string {
	if id == "" {
		return "others"
	}
	if p.names[id] == "" {
		p.names[id] = fmt.Sprintf("h%d", len(p.names)+1)
	}
	return p.names[id]
}

// sinceStart makes a token or ticket relative to the start of the run.
func (p *printer) sinceStart(n int64) int64 { return n - p.start.UnixMicro() }

func (p *printer) formatOp(op *node.Op) string {
	text := op.Kind.String()
	if op.Holder != "" {
		text += " " + p.alias(op.Holder)
	}
	if op.Card != nil {
		text += " with its card"
	}
	if op.Kind == node.Extend || op.Kind == node.Repair || op.Kind == node.Reclaim {
		text += fmt.Sprint(" by ", op.TTL)
	}
	if t := op.Ticket; t != nil {
		text += " for ticket " + p.alias(t.Waiter)
		if t.Number > 0 {
			text += fmt.Sprint(" #", p.sinceStart(t.Number))
		}
		if t.Settled {
			text += " settled"
		}
	}
	return text
}

func (p *printer) formatVote(v node.Vote) string {
	text := v.Verdict.String()
	switch {
	case v.Reason == node.Held:
		text = fmt.Sprintf("held by %s for %v", p.alias(v.Holder), v.TTL)
	case v.Verdict == node.Refused:
		text = [...]string{
			node.Missing: "has nothing", node.Tombstoned: "has withdrawn", node.Outbid: "outbid",
			node.Ahead: "others come first",
		}[v.Reason]
	case v.Restart != nil && v.Restart.Page == nil:
		_, state, _ := strings.Cut(string(v.Restart.Record), " ")
		text = fmt.Sprintf("%s, locks end in %v", cmp.Or(state, "votes"), v.Restart.Remaining)
	case v.Err != nil:
		text = v.Err.Error()
	}
	if v.Number > 0 {
		text += fmt.Sprint(", number ", p.sinceStart(v.Number))
	}
	if v.Ticket > 0 {
		text += fmt.Sprintf(", #%d is at place %d", p.sinceStart(v.Ticket), v.Position)
	}
	return text
}

// String returns the lock's kind and names.
func (l Lock) String() string {
	kind := l.Kind.String()
	switch {
	case l.Kind == node.Semaphore:
		kind = fmt.Sprintf("semaphore/%d", l.Permits)
	case l.Fair:
		kind = "fair mutex"
	}
	return kind + " " + strings.Join(l.Names, "+")
}

// String describes the request for the timeline.
func (task *Task) String() string {
	wait, extends := "tries once", ""
	if task.Wait > 0 {
		wait = fmt.Sprintf("waits for %v", task.Wait)
	}
	if task.Extend {
		extends = ", extends it"
	}
	return fmt.Sprintf("%v for %v%s, %s", task.Lock, task.TTL, extends, wait)
}

// String describes the fault for the timeline.
func (f Fault) String() string {
	who := fmt.Sprintf("n%d", f.Node+1)
	switch {
	case f.Kind >= Pause:
		who = fmt.Sprintf("c%d", f.Client+1)
	case f.Kind >= Cut && f.Client >= 0:
		who = fmt.Sprintf("c%d-n%d", f.Client+1, f.Node+1)
	}
	what := [...]string{"is killed", "is killed and wiped", "is frozen", "is cut off", "is slow", "is paused", "is killed"}[f.Kind]
	if f.Partial {
		what += " except for its record"
	}
	if f.OneWay {
		what += " from replies"
	}
	return fmt.Sprintf("%s %s for %v", who, what, f.For)
}
