package redlock

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

// lose ends the lease because it is lost, and logs this.
func (l *Lease) lose(votes []node.Vote, causes ...error) {
	if l.client.engine.BeginOp() { // so that Shutdown waits until observers and the log know
		defer l.client.engine.EndOp()
	}
	if l.withdraw(votes, causes...) {
		l.tell(func(a Acquisition, now time.Time) Event {
			return LossEvent{Acquisition: a, Time: now, Held: l.heldAt(now), Err: l.over}
		})
		l.client.journal.write(slog.LevelWarn, "redlock: lease lost", slog.String("name", brief(l.target.name)), slog.String("reason", strings.TrimPrefix(l.over.why(), ErrLeaseLost.Error()+": ")))
	}
}

// withdraw ends the lease, and then frees what is left of the lock, without waiting for this. It returns false if the
// lease was already over.
func (l *Lease) withdraw(votes []node.Vote, causes ...error) bool {
	if !l.client.engine.BeginOp() { // before the context ends, as the code that this wakes may close the client
		return l.end(votes, causes...) // the client is closed, so nothing can be sent
	}
	if !l.end(votes, causes...) {
		l.client.engine.EndOp()
		return false
	}
	go func() {
		l.turn <- struct{}{} // an operation that is under way ends within the node timeout
		l.claim.ReleaseAsync(l.restOfMinimum())
		l.done()
	}()
	return true
}

// end ends the lease for these causes. votes are the masters' answers, if they were asked. It returns false if the
// lease was already over.
func (l *Lease) end(votes []node.Vote, causes ...error) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.over != nil {
		return false
	}
	l.over = &Error{Op: "hold", Name: l.target.name, Votes: l.target.nodeVotes(votes), causes: causes}
	l.ended, l.renewal.auto = time.Now(), false
	l.cancel(l.over) // under mu, so that the context has ended as soon as the lease is over
	l.client.agenda.remove(l)
	return true
}

// check returns an error if the lease is over. It looks at the clock first, as the deadline may have passed since.
func (l *Lease) check(op string) error {
	if l.Validity() == 0 {
		l.tick()
	}
	return l.overError(op)
}

// overError returns an error if the lease is over, otherwise nil.
func (l *Lease) overError(op string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.over == nil {
		return nil
	}
	return l.overAs(op)
}

// overAs returns the error of op on a lease that is over. The caller holds mu.
func (l *Lease) overAs(op string) error {
	err := *l.over
	err.Op = op
	return &err
}

// failed returns the error of a round that was not won. If the round shows that the lock is lost, it ends the lease.
func (l *Lease) failed(ctx context.Context, op string, res quorum.Result) error {
	if res.Refuted() {
		l.lose(res.Votes, fmt.Errorf("%w: most masters have lost %s", ErrLeaseLost, l.target.refused(res.Votes)))
	} else if res.Interrupted {
		return l.fail(op, res, causesOf(ctx)...)
	}
	if err := l.check(op); err != nil {
		return err
	}
	return l.fail(op, res, ErrNoQuorum)
}

func (l *Lease) fail(op string, res quorum.Result, causes ...error) *Error {
	return &Error{Op: op, Name: l.target.name, Votes: l.target.nodeVotes(res.Votes), causes: causes}
}
