// Package versus_test tries the same faults with this library and with redsync, and counts what goes wrong.
package versus_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redquorum/locks/integration/internal/masters"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

const (
	name = "report"
	ttl  = 500 * time.Millisecond
)

// faults are what happens in a round. Each reports whether two clients held the lock at the same time, or a late write
// was accepted.
var faults = []struct {
	name    string
	play    func(t *testing.T, l library, all []*masters.Master) (wrong bool)
	masters []int
	rounds  int // for this library in make test; redsync gets one

	// The share of rounds in which redsync goes wrong: 0 or 1, or nil if that depends on the speed of the machine.
	redsync *int
}{
	{"a master restarts empty while a lease is live", restart, []int{3, 5}, 3, nil},
	{"a holder is held up past its lease, and then writes", holdUp, []int{3}, 1, new(1)},
	{"a holder is cut off, and nobody tells it", cutOff, []int{3}, 1, new(0)},
}

// TestSideBySide runs some rounds of each fault. REDLOCK_ROUNDS says how many. make versus prints the table for the
// README, and make soak runs the first fault 500 times.
func TestSideBySide(t *testing.T) {
	for _, f := range faults {
		for _, n := range f.masters {
			for _, l := range []library{ours, redsyncs} {
				rounds := 1
				if l.name == ours.name {
					rounds = f.rounds
				}
				if given, err := strconv.Atoi(os.Getenv("REDLOCK_ROUNDS")); err == nil {
					rounds = given
				}
				t.Run(fmt.Sprintf("%s, %d masters: %s", f.name, n, l.name), func(t *testing.T) {
					t.Parallel()
					wrong := count(t, rounds, masters.Start(t, n), l, f.play)
					t.Logf("%s, %d masters: %s: wrong in %d of %d rounds", f.name, n, l.name, wrong, rounds)
					if l.name == ours.name && wrong > 0 {
						t.Errorf("%d of %d rounds went wrong", wrong, rounds)
					}
					if l.name == redsyncs.name && f.redsync != nil && wrong != *f.redsync*rounds {
						t.Errorf("%d of %d rounds went wrong, want %d", wrong, rounds, *f.redsync*rounds)
					}
					if l.name == redsyncs.name && f.redsync == nil && rounds >= 20 && wrong == 0 {
						t.Errorf("none of %d rounds went wrong, contrary to the README", rounds)
					}
				})
			}
		}
	}
}

// count runs some rounds, and returns how many went wrong.
func count(t *testing.T, rounds int, all []*masters.Master, l library, play func(t *testing.T, l library, all []*masters.Master) bool) (wrong int) {
	t.Helper()
	for range rounds {
		t.Run("", func(t *testing.T) { // so that its clients end with it
			if play(t, l, all) {
				wrong++
			}
		})
	}
	return wrong
}

// direct returns URLs of the masters that go past the proxies.
func direct(all []*masters.Master) []string {
	urls := make([]string, len(all))
	for i, m := range all {
		urls[i] = "redis://" + m.DB.Options().Addr
	}
	return urls
}

// get tries until it gets the lock.
func get(t *testing.T, try func(ctx context.Context) (lease, error)) (got lease) {
	t.Helper()
	redistest.Eventually(t, "the lock is free", func() (ok bool) {
		var err error
		got, err = try(t.Context())
		return err == nil
	})
	return got
}

// restart: just a majority of the masters has the lock. One of these is killed, and comes back at once without its
// data.
func restart(t *testing.T, l library, all []*masters.Master) (wrong bool) {
	t.Helper()
	urls := direct(all)
	holder, rival := l.open(t, urls, false), l.open(t, urls, false)
	get(t, rival).release()
	held := everywhere(t, l, holder, all) // only one master may forget at a time, so the last one must vote again
	order := rand.Perm(len(all))
	for _, i := range order[len(all)/2+1:] {
		all[i].DB.Del(t.Context(), l.key)
	}
	all[order[0]].Kill()
	all[order[0]].Restart()
	var beside atomic.Bool
	var rivals sync.WaitGroup
	for _, try := range []func(context.Context) (lease, error){rival, l.open(t, urls, false)} {
		rivals.Go(func() {
			for held.valid() {
				second, err := try(t.Context())
				if err != nil {
					time.Sleep(time.Millisecond)
					continue
				}
				if held.valid() && second.valid() {
					beside.Store(true)
				}
				second.release()
			}
		})
	}
	rivals.Wait()
	return beside.Load()
}

// everywhere gets the lock on all masters.
func everywhere(t *testing.T, l library, try func(ctx context.Context) (lease, error), all []*masters.Master) (got lease) {
	t.Helper()
	redistest.Eventually(t, "all masters vote", func() bool {
		got = get(t, try)
		missing := func(m *masters.Master) bool {
			return !strings.HasPrefix(m.DB.Get(t.Context(), l.key).Val(), got.Holder())
		}
		for range 20 { // the holder has the lock before all masters have granted it
			if !slices.ContainsFunc(all, missing) {
				return true
			}
			time.Sleep(5 * time.Millisecond)
		}
		got.release()
		return false
	})
	return got
}

// holdUp: the holder has just checked that it has the lock. Then it is paused, by a garbage collection or by its host.
func holdUp(t *testing.T, l library, all []*masters.Master) (wrong bool) {
	t.Helper()
	storage := redistest.Start(t, 1)[0].DB
	urls := direct(all)
	held := get(t, l.open(t, urls, false))
	next := get(t, l.open(t, urls, false)) // when the first lease is over
	if err := next.write(t.Context(), storage, "new"); err != nil {
		t.Fatal(err)
	}
	next.release()
	_ = held.write(t.Context(), storage, "old")
	return storage.Get(t.Context(), name).Val() == "old"
}

// cutOff: from one moment to the next, everything is lost that the holder sends, or that is sent to it.
func cutOff(t *testing.T, l library, all []*masters.Master) (wrong bool) {
	t.Helper()
	through := make([]string, len(all))
	for i, m := range all {
		through[i] = m.URL()
	}
	held := get(t, l.open(t, through, true))
	for _, m := range all {
		m.Disconnect()
		defer m.Connect()
	}
	next := get(t, l.open(t, direct(all), false))
	wrong = held.valid()
	next.release()
	return wrong
}
