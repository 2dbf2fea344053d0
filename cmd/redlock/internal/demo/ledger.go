package demo

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/redquorum/locks/fencing"
)

// maxPrintedViolations limits the output per kind of violation. All violations are counted.
const maxPrintedViolations = 3

// hold is the interval in which a worker ran under one lease. The worker reads the clock before checking the lease, so
// the lease was valid at each recorded time despite any pause. Overlapping holds of one name therefore prove a
// violation of mutual exclusion, however slow the machine.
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

	// Safety violations.
	staleAccepted int // the store accepted a write after the next holder had written
	validRefused  int // the store refused a write although the lease was valid
	outOfOrder    int // a token was not greater than an earlier one
	overlaps      int // two workers held a lock at the same time
}

func (t tally) violations() int { return t.staleAccepted + t.validRefused + t.outOfOrder + t.overlaps }

// ledger records holds and writes, checks them for violations, and prints events. It is safe for concurrent use.
type ledger struct {
	start time.Time

	mu      sync.Mutex
	out     io.Writer
	holders map[string]string // current worker by lock name
	holds   map[string][]hold // finished holds by lock name
	count   tally
}

func newLedger(out io.Writer) *ledger {
	return &ledger{start: time.Now(), out: out, holders: map[string]string{}, holds: map[string][]hold{}}
}

// now returns the monotonic time since the start.
func (l *ledger) now() time.Duration { return time.Since(l.start) }

// logf prints a timestamped line.
func (l *ledger) logf(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.logfLocked(format, args...)
}

// logfLocked is logf for callers that hold l.mu.
func (l *ledger) logfLocked(format string, args ...any) {
	fmt.Fprintf(l.out, "%5.1fs  %s\n", l.now().Seconds(), fmt.Sprintf(format, args...))
}

// recordViolation increments count and prints the evidence. The caller must hold l.mu.
func (l *ledger) recordViolation(count *int, format string, args ...any) {
	*count++
	if *count <= maxPrintedViolations {
		l.logfLocked("THE LOCK FAILED  "+format, args...)
	}
}

func (l *ledger) beginHold(h hold) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count.leases++
	l.holders[h.name] = h.worker
}

// endHold compares h with every finished hold of the same lock, and records at most one violation.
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
			l.recordViolation(&l.count.overlaps, "%s: %v worked until %.6fs, but %v from %.6fs",
				h.name, a, a.last.Seconds(), b, b.first.Seconds())
			return
		case b.token <= a.token:
			l.recordViolation(&l.count.outOfOrder, "%s: the token of %v is not greater than that of %v before it",
				h.name, b, a)
			return
		}
	}
}

// recordAccepted records a violation if h is older than the write that it replaced.
func (l *ledger) recordAccepted(h, before hold) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if h.last < before.first {
		l.recordViolation(&l.count.staleAccepted, "%s: the store accepted a late write of %v after %v had written",
			h.name, h, before)
	}
}

// recordRefused records a rejected write, which is a violation if the writer's lease was still valid afterward.
func (l *ledger) recordRefused(h hold, valid bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if valid {
		l.recordViolation(&l.count.validRefused, "%s: the store refused a write of %v, whose lease was valid", h.name, h)
		return
	}
	l.count.staleRefused++
}

// recordFault counts a completed fault, which was survived if leases were granted during it.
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

// printProgress prints the current holders and running totals.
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
`, l.now().Round(time.Second/10), t.leases, t.handOvers, t.survived, t.faults,
		t.staleRefused, t.staleAccepted, t.validRefused, t.outOfOrder, t.overlaps)
}
