package demo

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/redquorum/locks/fencing"
)

// maxPrintedViolations is how many failures of each kind are printed. All of them are counted.
const maxPrintedViolations = 3

// hold is what a worker did under one lease. A worker first reads the time, and then checks that its lease is still
// valid. So the lease was valid at that time, even if the worker was paused in between. Therefore two holds of one name
// that overlap prove that the lock has failed, and a slow machine cannot cause this.
type hold struct {
	name   string
	worker string
	token  fencing.Token
	first  time.Duration // of the first step
	last   time.Duration // of the last step so far
}

func (h hold) String() string { return fmt.Sprintf("%s (token %d)", h.worker, h.token) }

// tally is the result of a run.
type tally struct {
	leases, handOvers int
	faults, survived  int // survived: locks were granted meanwhile
	staleRefused      int // late writes that the store refused

	// The ways in which a lock can fail its users.
	staleAccepted int // the store accepted a write after the next holder had written
	validRefused  int // the store refused a write although the lease was valid
	outOfOrder    int // a token was not greater than an earlier one
	overlaps      int // two workers held a lock at the same time
}

func (t tally) violations() int { return t.staleAccepted + t.validRefused + t.outOfOrder + t.overlaps }

// ledger records who worked when, prints what happens, and finds out whether the locks held. It is safe for concurrent
// use.
type ledger struct {
	start time.Time

	mu      sync.Mutex
	out     io.Writer
	holders map[string]string // worker, by name of the lock
	holds   map[string][]hold // holds that have ended, by name of the lock
	count   tally
}

func newLedger(out io.Writer) *ledger {
	return &ledger{start: time.Now(), out: out, holders: map[string]string{}, holds: map[string][]hold{}}
}

// now is the time since the start, by the monotonic clock.
func (l *ledger) now() time.Duration { return time.Since(l.start) }

// logf prints a line.
func (l *ledger) logf(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.logfLocked(format, args...)
}

// logfLocked is say for callers that hold mu.
func (l *ledger) logfLocked(format string, args ...any) {
	fmt.Fprintf(l.out, "%5.1fs  %s\n", l.now().Seconds(), fmt.Sprintf(format, args...))
}

// recordViolation counts and prints a proof that the lock has failed.
func (l *ledger) recordViolation(count *int, format string, args ...any) {
	*count++
	if *count <= maxPrintedViolations {
		l.logfLocked("THE LOCK FAILED  "+format, args...)
	}
}

// beginHold records that a worker has begun.
func (l *ledger) beginHold(h hold) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count.leases++
	l.holders[h.name] = h.worker
}

// endHold records that a worker has ended. It compares the hold with all others of the name, until it finds a failure.
func (l *ledger) endHold(h hold) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.holders, h.name)
	others := l.holds[h.name]
	l.holds[h.name] = append(others, h)
	if n := len(others); n > 0 && others[n-1].worker != h.worker {
		l.count.handOvers++
	}
	for _, a := range others {
		b := h
		if b.first < a.first {
			a, b = b, a
		}
		switch {
		case b.first < a.last: // they may touch, as a coarse clock may return the same time twice
			l.recordViolation(&l.count.overlaps, "%s: %v worked until %.6fs, but %v from %.6fs", h.name, a, a.last.Seconds(), b, b.first.Seconds())
			return
		case b.token <= a.token:
			l.recordViolation(&l.count.outOfOrder, "%s: the token of %v is not greater than that of %v before it", h.name, b, a)
			return
		}
	}
}

// recordAccepted checks a write that the store has recordAccepted. before is the write that it has replaced.
func (l *ledger) recordAccepted(h, before hold) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if h.last < before.first {
		l.recordViolation(&l.count.staleAccepted, "%s: the store accepted a late write of %v after %v had written", h.name, h, before)
	}
}

// recordRefused checks a write that the store has recordRefused. valid says whether the writer's lease was still valid after that.
func (l *ledger) recordRefused(h hold, valid bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if valid {
		l.recordViolation(&l.count.validRefused, "%s: the store refused a write of %v, whose lease was valid", h.name, h)
		return
	}
	l.count.staleRefused++
}

// recordFault records that a fault is over.
func (l *ledger) recordFault(yes bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count.faults++
	if yes {
		l.count.survived++
	}
}

func (l *ledger) tally() tally {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.count
}

// printProgress prints who is working.
func (l *ledger) printProgress() {
	l.mu.Lock()
	defer l.mu.Unlock()
	var line strings.Builder
	for _, name := range lockNames {
		worker := l.holders[name]
		if worker == "" {
			worker = "-"
		}
		fmt.Fprintf(&line, "%s: %-11s", name, worker)
	}
	l.logfLocked("%s%d leases, %d overlaps", line.String(), l.count.leases, l.count.overlaps)
}

// printSummary prints the result of the run.
func (l *ledger) printSummary() {
	t := l.tally()
	fmt.Fprintf(l.out, `
after %v
  leases                 %d
  hand-overs             %d
  faults survived        %d of %d
  stale writes refused   %d
  stale writes accepted  %d
  good writes refused    %d
  tokens out of order    %d
  overlaps               %d
`, l.now().Round(time.Second/10), t.leases, t.handOvers, t.survived, t.faults, t.staleRefused, t.staleAccepted, t.validRefused, t.outOfOrder, t.overlaps)
}
