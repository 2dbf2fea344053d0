package redlock

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

const (
	// heartbeat is the time between two heartbeats of a waiter.
	heartbeat = node.BeatTTL / 3
	// gather is how long a waiter waits for other masters after the first one has woken it.
	gather = 5 * time.Millisecond
	// stagger is how much later each place in line tries, if nobody has woken it.
	stagger = 20 * time.Millisecond
	// deafDelay is the pause between two attempts of the first in line if no messages come.
	deafDelay = 50 * time.Millisecond
)

// waiter is a call of Acquire that may have to wait. Each attempt that is refused leaves a ticket on the masters. The
// waiter tries again when enough masters have woken it. It also tries when the holder's time ends, and now and then, so
// it does not depend on messages.
type waiter struct {
	call
	queue   *queue
	hasTurn bool // in the queue

	ticket node.Ticket
	inLine bool   // masters may have the ticket
	added  bool   // added to the hub
	told   []bool // by master: it has told its number for the ticket
	place  int    // place in line, from 1; 0: not known

	asked           time.Time     // when the last attempt or heartbeat was
	outages, splits int           // attempts in a row without a quorum, and those that nobody can have won
	scattered       bool          // the last attempt found no slot of a semaphore with a majority
	woken           chan struct{} // enough masters have woken it, so it should try
	resumed         chan struct{} // it may have missed messages, so it should check

	mu               sync.Mutex
	wakers           []bool      // by master: it has woken the waiter since the last attempt
	waking, resuming *time.Timer // start with the first master's message
}

// begin returns the ticket for an attempt. The holder id of the first attempt also becomes the id of the waiter. If
// only one attempt is allowed, there is no ticket.
func (w *waiter) begin(holder string) *node.Ticket {
	t := w.target
	if t.config.retry.Attempts == 1 {
		return nil
	}
	if w.ticket.Waiter == "" {
		w.ticket = node.Ticket{Waiter: holder, Channel: t.client.hub.channel, Fair: t.inOrder(), New: true}
		if t.client.hub.listening() {
			w.listen() // before the attempt, so that no message is missed
		}
	}
	w.forget()
	w.asked, w.inLine = time.Now(), true
	ticket := w.ticket
	w.ticket.New = false
	if w.unsettled() {
		ticket.Number = 0
	}
	return &ticket
}

// listen adds the waiter to the hub, so that it gets messages.
func (w *waiter) listen() {
	if w.added {
		return
	}
	n := len(w.target.client.engine.Nodes())
	w.woken, w.resumed = make(chan struct{}, 1), make(chan struct{}, 1)
	w.wakers, w.told, w.added = make([]bool, n), make([]bool, n), true
	w.target.client.hub.add(w)
}

// unsettled reports whether the lock is fair, but the ticket's number does not count yet.
func (w *waiter) unsettled() bool { return w.ticket.Fair && !w.ticket.Settled }

// wait waits until the next attempt, or until ctx has ended or the client is closed. res is the result of the last
// attempt, and attempt is its number.
func (w *waiter) wait(ctx context.Context, res quorum.Result, attempt int) {
	w.outages, w.splits = inARow(w.outages, res.Unreachable()), inARow(w.splits, res.Split())
	w.scattered = res.Scattered
	w.listen()
	w.learn(res.Votes)
	w.waits(w.place)
	until := time.Now().Add(w.delay(res, attempt))
	if w.outages > 0 {
		w.quit()
	} else if w.unsettled() && w.settle(ctx) {
		return
	}
	for {
		next := until
		if beat := w.asked.Add(heartbeat); w.inLine && beat.Before(until) {
			next = beat
		}
		why := w.pause(ctx, time.Until(next))
		switch {
		case why == over, !time.Now().Before(until):
			return
		case w.outages > 0 && !w.inLine: // the waiter backs off, so messages are for a ticket that it has removed
			if why == resumed {
				return
			}
			w.forget()
		case why == woken && w.splits > 0: // the others may be woken too, and must not all try at the same moment
			until = time.Now().Add(min(time.Until(until), splitDelay(w.splits, res, w.target.client.chance)))
		case why == woken, w.unsettled() && w.settle(ctx), w.beat(ctx):
			return
		case w.outages > 0: // beat has just removed the ticket
			until = time.Now().Add(w.target.config.retry.outageDelay(w.outages, w.target.client.chance))
		}
	}
}

// pause waits for d, or until something else happens. It returns the reason for its end.
func (w *waiter) pause(ctx context.Context, d time.Duration) why {
	select {
	case <-w.woken:
		return woken
	case <-w.resumed:
		return resumed
	case <-time.After(d):
		return timeUp
	case <-ctx.Done():
	case <-w.target.client.closed:
	}
	return over
}

// why is the reason for the end of a pause.
type why int

const (
	timeUp  why = iota
	woken       // enough masters have woken the waiter
	resumed     // messages of a master have begun to come
	over        // ctx has ended, or the client was closed
)

// delay is the pause before the next attempt if nobody wakes the waiter.
func (w *waiter) delay(res quorum.Result, attempt int) time.Duration {
	retry, chance := w.target.config.retry, w.target.client.chance
	switch {
	case w.outages > 0:
		return retry.outageDelay(w.outages, chance)
	case w.splits > 0 && w.splits <= shortSplits:
		return splitDelay(w.splits, res, chance)
	}
	behind := max(w.place-1, 0)
	if res.Scattered { // there is a free permit, but nobody will wake the waiter
		behind = 0
	}
	delay := retry.delay(attempt, chance)
	switch {
	case retry.Attempts > 0:
	case !w.target.client.hub.deaf():
		most := max(delay, retry.MaxDelay) / time.Duration(1+behind) // divide first, as MaxDuration times the places would overflow
		delay = min(delay, most) * time.Duration(1+behind)
	case behind == 0:
		delay = min(delay, deafDelay/2+chance.Below(deafDelay))
	}
	if free := freeIn(res); free >= 0 {
		delay = min(delay, free+time.Duration(behind)*stagger)
	}
	return delay
}

// learn reads from the votes what the masters say about the ticket.
func (w *waiter) learn(votes []node.Vote) {
	var places []int
	for i, v := range votes {
		if v.Ticket == 0 {
			continue
		}
		w.told[i] = true
		if !w.ticket.Settled {
			w.ticket.Number = max(w.ticket.Number, v.Ticket)
		}
		places = append(places, v.Position)
	}
	if len(places) == 0 {
		return
	}
	slices.Sort(places)
	w.place = places[len(places)/2]
}

// settle gives the ticket a number that counts. This number is above all numbers that a majority knows, and a majority
// knows it too, so whoever comes later is behind (I8). It reports whether to try again at once.
func (w *waiter) settle(ctx context.Context) (try bool) {
	ticket := w.ticket
	if !quorum.Most(w.told) {
		ticket.Number = 0 // first find out which numbers the other masters would give
		w.join(ctx, ticket)
		ticket.Number = w.ticket.Number
	}
	ticket.Settled = true // if a majority accepts the number
	res := w.join(ctx, ticket)
	w.ticket.Settled = res.Won()
	return free(res)
}

// beat sends a heartbeat. It reports whether to try again at once. If the waiter cannot reach a majority, it removes
// its ticket but keeps its number. Otherwise it would block the masters that it reaches, and never get the lock.
func (w *waiter) beat(ctx context.Context) (try bool) {
	res := w.join(ctx, w.ticket)
	if w.outages = inARow(w.outages, res.Unreachable()); w.outages > 0 && ctx.Err() == nil {
		w.quit()
	}
	return free(res)
}

func (w *waiter) join(ctx context.Context, ticket node.Ticket) quorum.Result {
	w.asked = time.Now()
	res := w.target.client.engine.JoinLine(ctx, w.request(ticket))
	w.learn(res.Votes)
	return res
}

// free reports whether a majority would grant an attempt now.
func free(res quorum.Result) bool {
	n := 0
	for _, v := range res.Votes {
		if v.Free {
			n++
		}
	}
	return n >= quorum.Size(len(res.Votes))
}

// quit removes the ticket from the masters and passes the turn, as others may find a quorum earlier.
func (w *waiter) quit() {
	w.target.client.engine.LeaveLine(w.request(w.ticket))
	w.inLine = false
	w.passTurn()
}

func (w *waiter) request(ticket node.Ticket) quorum.Request {
	req := w.target.request()
	req.Ticket = &ticket
	return req
}

// leave ends the wait. If the waiter got the lock, its ticket is gone, but an earlier message may still store it again.
func (w *waiter) leave() {
	if w.inLine {
		w.quit()
	}
	if w.added {
		w.forget()
		w.target.client.hub.remove(w)
	}
	w.passTurn()
	w.target.client.turns.leave(w.queue)
}

// hear is called for every message: master i has freed something for the waiter. The waiter tries when a majority has
// woken it since the last attempt, or a little after the first message.
func (w *waiter) hear(i int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.wakers[i] = true
	switch {
	case quorum.Most(w.wakers):
		w.wake()
	case w.waking == nil:
		w.waking = time.AfterFunc(gather, w.wake)
	}
}

// wake makes the waiter try.
func (w *waiter) wake() { notify(w.woken) }

// resume is called when messages of a master begin to come. The waiter may have missed some, so it soon checks whether
// the lock is free.
func (w *waiter) resume() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.resuming == nil {
		w.resuming = time.AfterFunc(gather, w.look)
	}
}

// look makes the waiter check whether the lock is free.
func (w *waiter) look() {
	w.mu.Lock()
	w.resuming = nil
	w.mu.Unlock()
	notify(w.resumed)
}

func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default: // it knows already
	}
}

// forget drops all messages so far, as a new attempt begins and will show whether the lock is free.
func (w *waiter) forget() {
	if !w.added {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, timer := range []**time.Timer{&w.waking, &w.resuming} {
		if *timer != nil {
			(*timer).Stop()
			*timer = nil
		}
	}
	clear(w.wakers)
	for _, c := range []chan struct{}{w.woken, w.resumed} {
		select {
		case <-c:
		default:
		}
	}
}
