package nodetest

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// channels are the waiters' wake-up channels. The last has no subscriber.
var channels = [...]string{"nodetest:1", "nodetest:2", "nodetest:nobody"}

// guard is the restart guard of a client that has not yet seen a vote.
var guard = node.NewRestartGuard("conformance", shortTTL, 0)

const (
	numNames   = 3
	numWaiters = 5
	maxPermits = 3
)

// A sequence generates random operations. It uses few names, holders and waiters, so that conflicts are frequent.
type sequence struct {
	rng     *rand.Rand
	keys    [numNames]node.Keys
	token   int64             // the highest number seen
	numbers [numWaiters]int64 // each waiter's latest ticket number
	records [2]node.Record    // of the two nodes, as last seen
}

func newSequence(seed uint64) *sequence {
	s := &sequence{rng: rand.New(rand.NewPCG(seed, seed))}
	for i := range s.keys {
		keys, err := node.NewKeys("conformance", fmt.Sprintf("%x{%d}", seed, i))
		if err != nil {
			panic(err)
		}
		s.keys[i] = keys
	}
	return s
}

func (s *sequence) nextOp(now time.Time) *node.Op {
	if s.rng.IntN(12) == 0 {
		return s.checkOp(now)
	}
	op := &node.Op{
		Kind:       node.Kind(1 + s.rng.IntN(int(node.Dequeue))),
		Primitive:  node.Primitive(s.rng.IntN(int(node.Writer) + 1)),
		Holder:     s.holder(),
		TTL:        pick(s.rng, shortTTL, longTTL),
		Floor:      s.clientTime(now),
		Token:      s.token + pick[int64](s.rng, -1_000_000, 1_000_000, 5_000_000),
		CounterTTL: pick(s.rng, 0, shortTTL, longTTL, longTTL),
		Guard:      pick(s.rng, nil, nil, guard),
		Lifetime:   pick(s.rng, shortTTL, longTTL),
	}
	switch {
	case s.rng.IntN(3) == 0:
		op.Kind = node.Acquire
	case s.rng.IntN(10) == 0:
		op.Kind = node.Inspect
	case s.rng.IntN(9) == 0:
		op.Kind, op.Guard, op.TTL = node.Reclaim, nil, pick(s.rng, op.TTL, op.TTL, 0)
		op.Known = &node.Process{Started: time.UnixMicro(s.token + pick[int64](s.rng, 0, 3_000_000))}
	}
	op.Keys = s.lockKeys(op.Primitive)
	if op.Primitive == node.Semaphore {
		op.Permits = 1 + s.rng.IntN(maxPermits)
		op.Slot = s.rng.IntN(op.Permits)
		if op.Kind == node.Acquire {
			op.Exact = s.rng.IntN(3) == 0
			op.Ranked = !op.Exact && s.rng.IntN(3) == 0
		}
	}
	switch op.Kind {
	case node.Acquire:
		s.fillAcquire(op, now)
	case node.Enqueue, node.Dequeue:
		op.Ticket = s.ticket(op, now)
		op.Ticket.New = false
	case node.Renew:
		for i := range 1 + s.rng.Int64N(3) {
			t := s.ticket(op, now)
			t.Number = now.Truncate(time.Second).UnixMicro() + i
			op.Tickets = append(op.Tickets, t)
		}
	case node.Release:
		s.fillRelease(op, now)
	default:
	}
	return op
}

// checkOp returns an operation that reads the restart record and may resolve or restart a quarantine.
func (s *sequence) checkOp(now time.Time) *node.Op {
	return &node.Op{
		Kind: node.Check, Guard: guard,
		Resolution: node.Resolution{
			Expected: pick(s.rng, "", s.records[0]), EndsIn: pick(s.rng, 0, shortTTL), LongestLost: pick(s.rng, 0, longTTL),
		},
		Floor: s.clientTime(now), RestartQuarantine: s.rng.IntN(4) == 0,
	}
}

// clientTime returns the reading of a possibly skewed client clock, in microseconds.
func (s *sequence) clientTime(now time.Time) int64 {
	return now.UnixMicro() + pick[int64](s.rng, 0, 0, 500_000, -500_000, 3_600_000_000, -3_600_000_000)
}

// forNodeB returns op with the expected record replaced by that of the second node.
func (s *sequence) forNodeB(op *node.Op) *node.Op {
	if op.Resolution.Expected == "" {
		return op
	}
	twin := *op
	twin.Resolution.Expected = s.records[1]
	return &twin
}

func (s *sequence) holder() string { return fmt.Sprintf("holder-%d", s.rng.IntN(4)) }

// fillAcquire makes an acquire that of Resume, of a waiter or of a try.
func (s *sequence) fillAcquire(op *node.Op, now time.Time) {
	isDetachable := op.Primitive == node.Mutex || op.Primitive == node.Semaphore
	switch detached := s.holder(); {
	case isDetachable && detached != op.Holder && s.rng.IntN(3) == 0:
		op.Replaces, op.ReplacedTTL = detached, shortTTL
	case s.rng.IntN(2) == 0:
		op.Ticket = s.ticket(op, now)
	default:
		op.Fair = s.rng.IntN(2) == 0
	}
}

// fillRelease draws the fields of a release or rollback.
func (s *sequence) fillRelease(op *node.Op, now time.Time) {
	op.TombstoneTTL = pick(s.rng, 0, 0, shortTTL, longTTL)
	op.ForceTombstone = s.rng.IntN(2) == 0
	if op.Primitive == node.Semaphore && s.rng.IntN(3) == 0 {
		op.Slot = -1
	}
	switch {
	case s.rng.IntN(3) == 0:
		op.Rollback = true
		if s.rng.IntN(2) == 0 {
			op.Ticket = s.ticket(op, now)
			op.Ticket.New = false
		}
	case op.Primitive == node.Mutex:
		op.MinHold = pick(s.rng, 0, 0, 0, shortTTL, longTTL)
	}
}

// ticket returns the ticket of a random waiter. A waiter's fairness and channel are fixed.
func (s *sequence) ticket(op *node.Op, now time.Time) *node.Ticket {
	i := s.rng.IntN(numWaiters)
	t := &node.Ticket{
		Waiter:  fmt.Sprintf("waiter-%d", i),
		Channel: channels[i%len(channels)],
		Fair:    op.Primitive != node.Mutex || i%2 == 0,
		Number: pick(s.rng, 0, s.numbers[i], s.numbers[i], now.Truncate(time.Hour).UnixMicro(),
			now.Truncate(time.Hour).Add(2*time.Hour).UnixMicro()),
	}
	t.Settled = t.Number > 0 && s.rng.IntN(3) > 0
	t.New = !t.Settled && s.rng.IntN(4) == 0
	return t
}

// timeStep returns how far to advance the clocks. It favors the expiry boundaries of locks, tickets and reservations.
func (s *sequence) timeStep() time.Duration {
	d := pick(s.rng, node.ReservationTTL, shortTTL, node.TicketTTL, node.TicketTTL/2,
		time.Duration(s.rng.Int64N(int64(time.Second))))
	return d.Truncate(time.Microsecond) + time.Duration(s.rng.IntN(3)-1)*pick(s.rng, time.Microsecond, time.Millisecond)
}

// lockKeys returns the keys of a random name or, for a mutex, of a nonempty set of names.
func (s *sequence) lockKeys(p node.Primitive) (keys []node.Keys) {
	if p != node.Mutex {
		return []node.Keys{s.keys[s.rng.IntN(numNames)].For(p)}
	}
	for len(keys) == 0 {
		for i := range s.keys {
			if s.rng.IntN(2) == 0 {
				keys = append(keys, s.keys[i])
			}
		}
	}
	return keys
}

// anyKey returns a key of any kind, of one of the names.
func (s *sequence) anyKey() string {
	k := s.keys[s.rng.IntN(numNames)].For(node.Primitive(s.rng.IntN(int(node.Writer) + 1)))
	for {
		key := pick(s.rng, k.Lock, k.Fence, guard.Record, guard.Horizon,
			k.Queue, k.Waiters, k.Reservation, k.Slots, k.Expiries, k.Readers, k.Writer, k.Issued)
		if key != "" {
			return key
		}
	}
}

// observeVote tracks ticket numbers and keeps tokens near the fencing counters. Tokens stay a second away, because two
// nodes do not read their clocks in the same microsecond; EdgeCases covers the exact boundary.
func (s *sequence) observeVote(op *node.Op, v node.Vote) {
	s.token = max(s.token, v.Number)
	if v.Ticket > 0 {
		var i int
		if _, err := fmt.Sscanf(op.Ticket.Waiter, "waiter-%d", &i); err != nil {
			panic(err)
		}
		s.numbers[i] = v.Ticket
	}
}

func pick[T any](rng *rand.Rand, of ...T) T { return of[rng.IntN(len(of))] }
