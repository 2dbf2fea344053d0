package locktest

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/redlock"
)

// Reader is the value of [Grant.Permits] for a read lease.
const Reader = -1

// A Grant is a lease recorded by a [Checker]. Permits is the semaphore's size, 0 for an exclusive lock, or [Reader].
type Grant struct {
	Lease   *redlock.Lease
	ID      int
	Permits int
	At      time.Time
}

// A Checker verifies mutual exclusion and token order for one lock. Goroutines may record leases concurrently; the
// fields, gaps and order may be read only while none does.
type Checker struct {
	t    *testing.T
	seed uint64

	mu           sync.Mutex
	live         map[*redlock.Lease]Grant
	Grants       []Grant
	tokens       map[fencing.Token]bool
	maxToken     fencing.Token
	maxExclusive fencing.Token // the highest token of an exclusive lease
	freeSince    time.Time
	MaxIdle      time.Duration // longest time without a holder between two grants
}

// Downgrade downgrades l, counting it as a reader from the start of the call.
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

// TokenFloor returns the highest token so far, which every later acquire must exceed.
func (chk *Checker) TokenFloor() fencing.Token {
	chk.mu.Lock()
	defer chk.mu.Unlock()
	return chk.maxToken
}

// Granted records and checks a grant. floor is the result of [Checker.TokenFloor] before the acquire.
func (chk *Checker) Granted(c Grant, floor fencing.Token) {
	chk.mu.Lock()
	defer chk.mu.Unlock()
	c.At = time.Now()
	if chk.tokens[c.Lease.Token()] {
		chk.t.Errorf("seed %d, %v: token %d twice", chk.seed, c.At, c.Lease.Token())
	}
	switch {
	case c.Lease.Validity() == 0: // in real time, an expired lease may be recorded after its successor
	case c.Permits == 0:
		floor = max(floor, chk.maxToken) // an exclusive grant follows all earlier ones
	default:
		floor = max(floor, chk.maxExclusive)
	}
	if c.Permits == 0 {
		chk.maxExclusive = max(chk.maxExclusive, c.Lease.Token())
	}
	if c.Lease.Token() <= floor {
		chk.t.Errorf("seed %d, %v: token %d for waiter %d, want more than %d", chk.seed, c.At, c.Lease.Token(), c.ID, floor)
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
	var holders []int
	for l, c := range chk.live {
		if l.Validity() > 0 {
			holders = append(holders, c.Permits)
		}
	}
	if err := CheckExclusion(holders); err != nil {
		chk.t.Errorf("seed %d, %v: %v", chk.seed, time.Now(), err)
	}
}

// CheckExclusion returns an error unless the holders may have one lock at the same time (I1, I2). Each is given by its
// [Grant.Permits].
func CheckExclusion(holders []int) error {
	if len(holders) > 1 && slices.Contains(holders, 0) {
		return fmt.Errorf("an exclusive lease is one of %d", len(holders))
	}
	// A semaphore of k permits uses the first k slots, whatever the limits of other holders.
	limits := slices.DeleteFunc(slices.Sorted(slices.Values(holders)), func(permits int) bool { return permits <= 0 })
	for i, k := range limits {
		if i >= k {
			return fmt.Errorf("%d leases of %d permits", i+1, k)
		}
	}
	return nil
}

// Ended records that l is about to be released.
func (chk *Checker) Ended(l *redlock.Lease) {
	chk.mu.Lock()
	defer chk.mu.Unlock()
	delete(chk.live, l)
	if len(chk.live) == 0 {
		chk.freeSince = time.Now()
	}
}

// Use acquires the lock, holds it for d and releases it. It reports whether the acquire succeeded.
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

// MaxGap returns the longest of [Checker.Gaps], or zero.
func (chk *Checker) MaxGap(hold time.Duration) time.Duration {
	return slices.Max(append(chk.Gaps(hold), 0))
}

// Gaps returns the intervals between consecutive grants minus hold, longest first.
func (chk *Checker) Gaps(hold time.Duration) (all []time.Duration) {
	for i := 1; i < len(chk.Grants); i++ {
		all = append(all, chk.Grants[i].At.Sub(chk.Grants[i-1].At)-hold)
	}
	slices.SortFunc(all, func(a, b time.Duration) int { return cmp.Compare(b, a) })
	return all
}

// WantOrder checks that n leases were granted in ID order. Readers may overtake each other. Permits get 100 ms of
// slack, since one of two concurrent grants may need another round to settle its slot or token.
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

// NewChecker returns a checker that includes seed in its failure messages.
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
