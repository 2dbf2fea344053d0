//go:build compat

package outages

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redquorum/locks/redlock"
)

var rowsFlag = flag.String("rows", "", "the numbers of the rows to play, as a JSON array")

const ms = time.Millisecond

// row is a random combination of a set-up, callers and a fault. The masters always have capacity to spare.
type row struct {
	Masters   int // 0 means a cluster
	RoundTrip time.Duration

	Lock, Caller string
	Limit        time.Duration // after which a caller gives up
	Calls        int
	Spread       time.Duration // over which the calls begin
	Impatient    bool          // one more caller gives up after 50 ms

	Idle   time.Duration // before the fault
	Fault  string
	Length time.Duration // of the fault
}

// rowResult is what the callers of one row have seen.
type rowResult struct {
	Number    uint64
	Row       string
	Failed    float64 // percent of the calls
	LostLease bool
}

var rowLocks = map[string]func(c *redlock.Client, name string) redlock.Locker{
	"mutex":      func(c *redlock.Client, name string) redlock.Locker { return c.Mutex(name) },
	"fair mutex": func(c *redlock.Client, name string) redlock.Locker { return c.Mutex(name, redlock.WithFair(true)) },
	"semaphore":  func(c *redlock.Client, name string) redlock.Locker { return c.Semaphore(name, 2) },
	"writer":     func(c *redlock.Client, name string) redlock.Locker { return c.RWMutex(name).Writer() },
}

// rowCallers report whether they got the lock within the limit.
var rowCallers = map[string]func(l redlock.Locker, limit time.Duration) (served bool){
	"Do": func(l redlock.Locker, limit time.Duration) (served bool) {
		ctx, cancel := context.WithTimeout(background, limit)
		defer cancel()
		_ = redlock.Do(ctx, l, work(func() { served = true }, 0))
		return served
	},
	"TryDo": func(l redlock.Locker, limit time.Duration) bool {
		ctx, cancel := context.WithTimeout(background, limit)
		defer cancel()
		ran, _ := redlock.TryDo(ctx, l, work(func() {}, 0))
		return ran
	},
	"httplock": func(l redlock.Locker, limit time.Duration) bool {
		ctx, cancel := context.WithCancel(background)
		defer cancel()
		defer time.AfterFunc(limit, cancel).Stop()
		return serveRequest(ctx, l) == http.StatusNotFound
	},
}

// drawRow returns the same row for the same number.
func drawRow(number uint64) row {
	r := rand.New(rand.NewPCG(number, 0))
	upTo := func(d time.Duration) time.Duration { return time.Duration(1+r.Int64N(int64(d/ms))) * ms }
	length := upTo(oneOf(r, timeout, 4*timeout))
	return row{
		Masters: oneOf(r, 0, 1, 1, 3), RoundTrip: oneOf(r, ms, ms, 2*ms, 20*ms, 150*ms),
		Lock: oneOf(r, slices.Sorted(maps.Keys(rowLocks))...), Caller: oneOf(r, slices.Sorted(maps.Keys(rowCallers))...),
		Limit: length/2 + upTo(oneOf(r, timeout, 6*timeout)), Impatient: oneOf(r, true, false),
		Calls: oneOf(r, 40, 120), Spread: oneOf(r, 0, length, length+time.Second),
		Idle: oneOf(r, 0, 0, 10*time.Second), Fault: oneOf(r, "stall", "stall", "stall", "refused", "delay"), Length: length,
	}
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// TestRows prints the results of the rows as JSON.
func TestRows(t *testing.T) {
	var numbers []uint64
	must(0, json.Unmarshal([]byte(*rowsFlag), &numbers))
	inVirtualTime(t, func(t *testing.T) {
		var results []rowResult
		for _, number := range numbers {
			results = append(results, playRow(t, number))
		}
		exitWith(results)
	})
}

func playRow(t *testing.T, number uint64) rowResult {
	t.Helper()
	r, scope := drawRow(number), &cell{TB: t}
	client, apply := r.open(scope)
	defer scope.end()
	defer client.Close()
	calm := fault{delay: r.RoundTrip}
	apply(calm)
	lease := must(client.Mutex("job", redlock.WithAutoExtend(true)).Acquire(background))
	r.offer(client, "before", 10, 2*time.Second)
	time.Sleep(r.Idle)

	apply(r.fault())
	defer time.AfterFunc(r.Length, func() { apply(calm) }).Stop()
	if r.Impatient {
		go rowCallers["Do"](client.Mutex("impatient"), 50*ms)
	}
	failed := r.offer(client, "during", r.Calls, r.Spread)
	time.Sleep(ttl)
	return rowResult{number, fmt.Sprintf("%+v", r), 100 * float64(failed) / float64(r.Calls), lease.Validity() == 0}
}

func (r row) open(tb testing.TB) (*redlock.Client, func(fault)) {
	tb.Helper()
	if r.Masters == 0 {
		return openCluster(tb)
	}
	return openServers(tb, masters()[:r.Masters])
}

func (r row) fault() fault {
	return map[string]fault{
		"stall":   {delay: r.RoundTrip, stall: r.Length},
		"refused": {refuses: true},
		"delay":   {delay: r.RoundTrip + r.Length/8},
	}[r.Fault]
}

// offer makes calls for distinct names at even intervals, and returns how many have failed.
func (r row) offer(c *redlock.Client, prefix string, calls int, spread time.Duration) int64 {
	var failed atomic.Int64
	var all sync.WaitGroup
	for i := range calls {
		time.Sleep(spread/time.Duration(calls) + time.Microsecond) // simultaneous callers would race
		all.Go(func() {
			if !rowCallers[r.Caller](rowLocks[r.Lock](c, fmt.Sprint(prefix, i)), r.Limit) {
				failed.Add(1)
			}
		})
	}
	all.Wait()
	return failed.Load()
}
