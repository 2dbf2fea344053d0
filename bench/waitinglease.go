package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/script"
)

// In the steady state of waitingLeases, a semaphore has this many callers at each stage.
const (
	holdingCallers = 5
	wokenCallers   = 10 // they have yet to take their permits
	queuedCallers  = 5
)

// waitingLeases returns a workload of leases that wait for a busy semaphore, with tickets of the given age.
func waitingLeases(age time.Duration) workload {
	return func(ctx context.Context, addrs []string, n int) error { return runWaitingLeases(ctx, addrs, n, age) }
}

// runWaitingLeases sends the scripts of n leases itself, on a simulated clock, because the polls and heartbeats of a
// client depend on the machine's speed.
func runWaitingLeases(ctx context.Context, addrs []string, n int, age time.Duration) (err error) {
	keys, err := node.NewKeys("lock", "busy")
	if err != nil {
		return err
	}
	s := &scriptedSemaphore{
		master:  redis.NewClient(&redis.Options{Addr: addrs[0], ReadTimeout: time.Minute}),
		keys:    []node.Keys{keys.For(node.Semaphore)},
		digests: map[*script.Script]string{},
	}
	listener := s.master.Subscribe(ctx, scriptedChannel) // a wake-up that nobody receives costs more
	defer func() { err = errors.Join(err, listener.Close(), s.master.Close()) }()
	_, err = listener.Receive(ctx)
	const waiting = wokenCallers + queuedCallers
	start := time.Now()
	arrival := func(caller int) time.Time { return start.Add(time.Duration(caller) * 2 * time.Millisecond) }
	settledTicket := func(caller int) *node.Ticket {
		return &node.Ticket{Number: arrival(caller).Add(-age).UnixMicro(), Settled: true}
	}
	for i := 0; i < n && err == nil; i++ {
		s.now = arrival(i)
		if i >= waiting+holdingCallers {
			err = errors.Join(
				s.run(ctx, node.Acquire, i, &node.Ticket{New: true}, node.Refused),
				s.run(ctx, node.Release, i-waiting-holdingCallers, nil, node.Granted))
		}
		err = errors.Join(err, s.run(ctx, node.Enqueue, i, settledTicket(i), node.Granted))
		if i >= waiting {
			err = errors.Join(err, s.run(ctx, node.Acquire, i-waiting, settledTicket(i-waiting), node.Granted))
		}
	}
	return err
}

const scriptedChannel = "lock:redlock:calls:bench"

// A scriptedSemaphore runs the scripts of one semaphore on a master.
type scriptedSemaphore struct {
	master  *redis.Client
	keys    []node.Keys
	digests map[*script.Script]string
	now     time.Time
}

// run runs one step of a caller, and checks its verdict.
func (s *scriptedSemaphore) run(ctx context.Context, kind node.Kind, caller int, ticket *node.Ticket, want node.Verdict) error {
	const permits = holdingCallers + wokenCallers
	op := &node.Op{
		Kind: kind, Primitive: node.Semaphore, Keys: s.keys, Permits: permits, Slot: caller % permits, Ticket: ticket,
		Holder: fmt.Sprintf("%036d web-3 (pid 4711)", caller), TTL: time.Hour, CounterTTL: time.Hour, Floor: s.now.UnixMicro(),
	}
	if ticket != nil {
		ticket.Waiter, ticket.Channel = op.Holder, scriptedChannel
	}
	digest, err := s.load(ctx, script.Of(op))
	if err != nil {
		return err
	}
	words := new(script.Command).Set(false, op).Words()
	words[1] = digest
	reply, err := s.master.Do(ctx, append(words, s.now.Nanosecond()/1000, s.now.Unix())...).Result()
	if err == nil && script.Decode(op, reply).Verdict != want {
		return fmt.Errorf("the %v of caller %d got %v, want %v", kind, caller, reply, want)
	}
	return err
}

// queueExpiry matches the calls that let an idle queue expire, which happens in real time.
var queueExpiry = regexp.MustCompile(`('PEXPIRE', (?:queue|waiters)), '\d+'`)

// load returns the digest of a variant of original that takes the time from its last two arguments, and whose
// queue outlasts a stall of the machine.
func (s *scriptedSemaphore) load(ctx context.Context, original *script.Script) (_ string, err error) {
	if s.digests[original] == "" {
		const readClock = "redis.call('TIME')"
		text := "local simulatedTime = {table.remove(ARGV), table.remove(ARGV)}\n" +
			strings.ReplaceAll(original.Text, readClock, readClock+" and simulatedTime")
		s.digests[original], err = s.master.ScriptLoad(ctx, queueExpiry.ReplaceAllString(text, "$1, '3600000'")).Result()
	}
	return s.digests[original], err
}
