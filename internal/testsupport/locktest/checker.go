package locktest

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/redlock"
)

const Reader = -1 // the permits of a reader's claim

// claim is one lease as the watch sees it. permits is 0 for a mutex, group or writer, −1 for a reader.
type Grant struct {
	Lease   *redlock.Lease
	ID      int
	Permits int
	At      time.Time
}

// watch checks exclusion and tokens of one name (all claims are taken to be of one name and primitive).
type Checker struct {
	t    *testing.T
	seed uint64

	mu         sync.Mutex
	live       map[*redlock.Lease]Grant
	Grants     []Grant
	tokens     map[fencing.Token]bool
	maxToken   fencing.Token
	MaxHolders int
	freeSince  time.Time     // since when nobody has held it
	MaxIdle    time.Duration // the longest time for which nobody held it, between two grants
}

// downgrade counts the lease as a reader's from the first send on.
func (chk *Checker) Downgrade(ctx context.Context, rw *redlock.RWMutex, l *redlock.Lease, id int) {
	token := l.Token()
	chk.mu.Lock()
	chk.live[l] = Grant{Lease: l, ID: id, Permits: Reader}
	chk.mu.Unlock()
	if err := rw.Downgrade(ctx, l); err == nil && l.Token() != token {
		chk.t.Errorf("seed %d: token %d became %d", chk.seed, token, l.Token())
	}
	chk.mu.Lock()
	defer chk.mu.Unlock()
	chk.check()
}

// wander is one acquire with a random limit, a random hold, and sometimes no release.
func (chk *Checker) UseRandomly(ctx context.Context, lk redlock.Locker, id, permits int, rnd *rand.Rand) {
	attempt, cancel := context.WithTimeout(ctx, time.Duration(rnd.IntN(5000))*time.Millisecond)
	defer cancel()
	floor := chk.TokenFloor()
	get := lk.Acquire
	if rnd.IntN(4) == 0 {
		get = lk.TryAcquire
	}
	l, err := get(attempt)
	if err != nil {
		Sleep(ctx, time.Duration(rnd.IntN(50))*time.Millisecond)
		return
	}
	chk.Granted(Grant{Lease: l, ID: id, Permits: permits}, floor)
	Sleep(l.Context(), time.Duration(rnd.IntN(500))*time.Millisecond)
	switch rnd.IntN(12) {
	case 0:
		_ = l.Verify(ctx)
	case 1:
		_ = l.Extend(ctx, time.Duration(500+rnd.IntN(1500))*time.Millisecond)
	case 2:
		l.StopAutoExtend() // and forget it
		return
	}
	Sleep(l.Context(), time.Duration(rnd.IntN(100))*time.Millisecond)
	chk.Ended(l)
	_ = l.Release(ctx)
}

// floor is the greatest token handed out so far: what is acquired from now on must have a greater one.
func (chk *Checker) TokenFloor() fencing.Token {
	chk.mu.Lock()
	defer chk.mu.Unlock()
	return chk.maxToken
}

func (chk *Checker) Granted(c Grant, floor fencing.Token) {
	chk.mu.Lock()
	defer chk.mu.Unlock()
	c.At = time.Now()
	if chk.tokens[c.Lease.Token()] {
		chk.t.Errorf("seed %d, %v: token %d twice", chk.seed, c.At, c.Lease.Token())
	}
	if c.Permits == 0 {
		floor = max(floor, chk.maxToken) // exclusive: whatever was granted so far came earlier
	}
	if c.Lease.Token() <= floor {
		chk.t.Errorf("seed %d, %v: token %d of %d, but %d had been handed out before", chk.seed, c.At, c.Lease.Token(), c.ID, floor)
	}
	if len(chk.live) == 0 && len(chk.Grants) > 0 {
		chk.MaxIdle = max(chk.MaxIdle, c.At.Sub(chk.freeSince))
	}
	chk.tokens[c.Lease.Token()], chk.maxToken = true, max(chk.maxToken, c.Lease.Token())
	chk.live[c.Lease] = c
	chk.Grants = append(chk.Grants, c)
	chk.check()
}

func (chk *Checker) check() {
	readers, alone, permits := 0, 0, map[int]int{}
	for l, c := range chk.live {
		if l.Validity() <= 0 {
			continue
		}
		switch {
		case c.Permits == 0:
			alone++
		case c.Permits < 0:
			readers++
		default:
			permits[c.Permits]++
		}
	}
	if alone > 1 || alone == 1 && readers+len(permits) > 0 {
		chk.t.Errorf("seed %d, %v: %d exclusive leases beside %d readers", chk.seed, time.Now(), alone, readers)
	}
	for k := range permits {
		n := 0
		for other, have := range permits {
			if other <= k {
				n += have
			}
		}
		chk.MaxHolders = max(chk.MaxHolders, n)
		if n > k {
			chk.t.Errorf("seed %d, %v: %d leases of %d permits", chk.seed, time.Now(), n, k)
		}
	}
}

func (chk *Checker) Ended(l *redlock.Lease) {
	chk.mu.Lock()
	defer chk.mu.Unlock()
	delete(chk.live, l)
	if len(chk.live) == 0 {
		chk.freeSince = time.Now()
	}
}

// use acquires, holds for d, and releases; false if it was not acquired.
func (chk *Checker) Use(ctx context.Context, lk redlock.Locker, id, permits int, d time.Duration) bool {
	floor := chk.TokenFloor()
	l, err := lk.Acquire(ctx)
	if err != nil {
		if ctx.Err() == nil {
			chk.t.Errorf("seed %d, %v: waiter %d: %v", chk.seed, time.Now(), id, err)
		}
		return false
	}
	chk.Granted(Grant{Lease: l, ID: id, Permits: permits}, floor)
	Sleep(l.Context(), d)
	chk.Ended(l)
	_ = l.Release(context.Background())
	return true
}

// gap returns the longest time between two grants, less the hold.
func (chk *Checker) MaxGap(hold time.Duration) time.Duration {
	return slices.Max(append(chk.Gaps(hold), 0))
}

// gaps returns the times between two grants, less the hold, the longest first.
func (chk *Checker) Gaps(hold time.Duration) (all []time.Duration) {
	for i := 1; i < len(chk.Grants); i++ {
		all = append(all, chk.Grants[i].At.Sub(chk.Grants[i-1].At)-hold)
	}
	slices.SortFunc(all, func(a, b time.Duration) int { return cmp.Compare(b, a) })
	return all
}

// wantOrder checks that n were granted, in the order of their ids; readers beside readers in any order, and permits that are
// free together almost: one of two that nodes grant side by side may have to settle its slot or its token first.
func (chk *Checker) WantOrder(n int) {
	chk.t.Helper()
	if len(chk.Grants) != n {
		chk.t.Errorf("seed %d: %d were granted, want %d", chk.seed, len(chk.Grants), n)
	}
	for i, c := range chk.Grants {
		for _, before := range chk.Grants[:i] {
			late := c.At.Sub(before.At)
			if c.Permits > 1 {
				late -= 100 * time.Millisecond
			}
			if before.ID > c.ID && late > 0 && (before.Permits >= 0 || c.Permits >= 0) {
				chk.t.Errorf("seed %d: %d was granted %v before %d", chk.seed, before.ID, c.At.Sub(before.At), c.ID)
				return
			}
		}
	}
}

func NewChecker(t *testing.T, seed uint64) *Checker {
	t.Helper()
	return &Checker{t: t, seed: seed, live: map[*redlock.Lease]Grant{}, tokens: map[fencing.Token]bool{}}
}

// Count returns the number of grants so far.
func (chk *Checker) Count() int {
	chk.mu.Lock()
	defer chk.mu.Unlock()
	return len(chk.Grants)
}
