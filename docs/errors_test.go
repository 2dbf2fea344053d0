package docs_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

// classes are the errors that the table of errors may name.
var classes = map[string]error{
	"ErrLeaseLost": redlock.ErrLeaseLost, "ErrClosed": redlock.ErrClosed,
	"ErrReleased": redlock.ErrReleased, "ErrDetached": redlock.ErrDetached, "ErrWouldDeadlock": redlock.ErrWouldDeadlock,
	"ErrInvalid": redlock.ErrInvalid, "ErrInvalidName": redlock.ErrInvalidName, "ErrNotFenced": redlock.ErrNotFenced,
	"ErrHeld": redlock.ErrHeld, "ErrUndecided": redlock.ErrUndecided, "ErrNotAcquired": redlock.ErrNotAcquired,
	"ErrNoQuorum": redlock.ErrNoQuorum, "ErrWaitExpired": redlock.ErrWaitExpired,
	"ErrAttemptsExhausted": redlock.ErrAttemptsExhausted,
	"context.Canceled":     context.Canceled, "context.DeadlineExceeded": context.DeadlineExceeded,
}

// errorRow is a row of the table of errors in primitives.md.
type errorRow struct {
	text, ran, advice string
	classes           []error // none in the row for the function's own error
}

type errorTable []errorRow

func readErrorTable(t *testing.T) (table errorTable) {
	t.Helper()
	page, err := os.ReadFile("primitives.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Errors\n")
	_, body, _ := strings.Cut(section, "---|\n")
	body, _, _ = strings.Cut(body, "\n\n")
	for line := range strings.SplitSeq(body, "\n") {
		cells := strings.Split(strings.Trim(line, "| "), " | ")
		row := errorRow{text: line, ran: cells[1], advice: cells[len(cells)-1]}
		for _, name := range span.FindAllStringSubmatch(cells[0], -1) {
			if classes[name[1]] == nil {
				t.Fatalf("unknown error in %s", line)
			}
			row.classes = append(row.classes, classes[name[1]])
		}
		table = append(table, row)
	}
	return table
}

// first returns the first row that matches err. returned is the function's own error, if any.
func (table errorTable) first(err, returned error) (errorRow, bool) {
	for _, row := range table {
		if row.classes == nil && returned != nil {
			return row, true
		}
		for _, class := range row.classes {
			if errors.Is(err, class) {
				return row, true
			}
		}
	}
	return errorRow{}, false
}

// job records what a function under a lock has done.
type job struct {
	started, finished bool
	elsewhere         bool // another caller does the same work
	returned          error
}

// harm returns what goes wrong if a caller follows the table after err, or "".
func (table errorTable) harm(err error, j job) string {
	if err == nil {
		if !j.finished && !j.elsewhere {
			return "reports success for work that nobody does"
		}
		return ""
	}
	row, ok := table.first(err, j.returned)
	says := func(advice string) bool { return strings.HasPrefix(row.advice, advice) }
	switch {
	case !ok:
		return "has no row"
	case says("retry") && j.finished:
		return "repeats finished work: " + row.text
	case says("skip") && !j.elsewhere:
		return "skips work that nobody does: " + row.text
	case row.ran == "no" && j.started, row.ran == "yes" && !j.started:
		return "is wrong about whether the function ran: " + row.text
	case says("retry"), says("skip"), says("check"), says("fix"), says("stop"):
		return ""
	default:
		return "gives advice that this test does not know: " + row.text
	}
}

// scene is the setting of one call of Do, TryDo or Lead on the lock "a".
type scene struct {
	*fakelock.Fake
	job
	t       *testing.T
	ctx     context.Context
	cancel  context.CancelFunc
	options []redlock.Option
	newLock locktest.Factory

	deadlocks bool // ctx has a lease of the lock
}

func newScene(t *testing.T, masters int, newLock locktest.Factory) *scene {
	t.Helper()
	s := &scene{t: t, newLock: newLock, options: []redlock.Option{redlock.WithWait(2 * time.Second)}}
	s.Fake = fakelock.New(t, fakelock.WithNodes(masters), fakelock.WithLeakCheck(false))
	s.ctx, s.cancel = context.WithTimeout(t.Context(), 15*time.Second)
	t.Cleanup(s.cancel)
	return s
}

func (s *scene) eachMaster(f func(n *fakelock.Node)) {
	for i := range s.Client().Nodes() {
		f(s.Node(i))
	}
}

func (s *scene) outage() { stopMasters(s.Fake) }

func (s *scene) with(options ...redlock.Option) { s.options = append(s.options, options...) }

func (s *scene) hold() {
	s.Hold("a")
	s.elsewhere = true
}

type refusingGuard struct{}

func (refusingGuard) Check(context.Context, string, fencing.Token) error { return fencing.ErrStale }

// obstacles keep the function from starting.
var obstacles = map[string]func(s *scene){
	"held":              (*scene).hold,
	"held, no attempts": func(s *scene) { s.hold(); s.with(redlock.WithRetry(redlock.RetryPolicy{Attempts: 1})) },
	"held, no limit":    func(s *scene) { s.hold(); s.with(redlock.WithWait(0)) },
	"held, closed":      func(s *scene) { s.hold(); time.AfterFunc(time.Second, func() { _ = s.Client().Close() }) },
	"outage":            (*scene).outage,
	"no replies":        func(s *scene) { s.eachMaster((*fakelock.Node).Drop) },
	"canceled":          func(s *scene) { s.cancel() },
	"closed":            func(s *scene) { _ = s.Client().Close() },
	"invalid":           func(s *scene) { s.with(redlock.WithTTL(-1)) },
	"not fenced":        func(s *scene) { s.with(redlock.WithFence(refusingGuard{})) },
	"undecided": func(s *scene) {
		s.newLock = func(*redlock.Client, ...redlock.Option) redlock.Locker { return undecidedLock{} }
	},
	"own lock": func(s *scene) {
		lease := locktest.Acquire(s.t, s.newLock(s.Client(), redlock.WithAutoExtend(true)))
		s.ctx, s.deadlocks = lease.Context(), true
	},
}

// undecidedLock stands for masters whose vote stays split.
type undecidedLock struct{}

func (undecidedLock) TryAcquire(context.Context) (*redlock.Lease, error) {
	return nil, redlock.ErrUndecided
}

func (undecidedLock) Acquire(ctx context.Context) (*redlock.Lease, error) {
	return nil, errors.Join(ctx.Err(), redlock.ErrUndecided)
}

// incidents happen while the function runs. ctx is its context.
var incidents = map[string]func(ctx context.Context, s *scene){
	"nothing":          func(context.Context, *scene) {},
	"short outage":     func(_ context.Context, s *scene) { s.outage() },
	"long outage":      func(ctx context.Context, s *scene) { s.outage(); <-ctx.Done() },
	"lost":             func(ctx context.Context, s *scene) { s.Lose("a"); <-ctx.Done() },
	"lost, unnoticed":  func(_ context.Context, s *scene) { s.eachMaster((*fakelock.Node).Wipe) },
	"canceled":         func(_ context.Context, s *scene) { s.cancel() },
	"canceled, outage": func(_ context.Context, s *scene) { s.cancel(); s.outage() },
	"closing":          func(ctx context.Context, s *scene) { go s.Client().Close(); <-ctx.Done() },
	"closing, outage":  func(ctx context.Context, s *scene) { s.outage(); go s.Client().Close(); <-ctx.Done() },
	"closed":           func(_ context.Context, s *scene) { _ = s.Client().Close() },
	"released":         func(ctx context.Context, _ *scene) { lease, _ := redlock.FromContext(ctx); _ = lease.Release(ctx) },
}

// results are what the function returns after an incident.
var results = map[string]workFunc{
	"succeeds": locktest.Noop,
	"fails":    func(context.Context) error { return errors.New("declined") },
	"stops":    context.Cause,
	"verifies": func(ctx context.Context) error { lease, _ := redlock.FromContext(ctx); return lease.Verify(ctx) },
}

// An ending prepares a scene, and returns the function to run under the lock.
type ending func(s *scene) workFunc

func endings() map[string]ending {
	all := map[string]ending{}
	for name, obstruct := range obstacles {
		all["before: "+name] = func(s *scene) workFunc {
			obstruct(s)
			return func(context.Context) error {
				s.t.Error("the function has started")
				return nil
			}
		}
	}
	for name, happen := range incidents {
		for outcome, result := range results {
			all["during: "+name+", "+outcome] = func(s *scene) workFunc {
				return func(ctx context.Context) error {
					happen(ctx, s)
					err := result(ctx)
					s.finished = err == nil
					return err
				}
			}
		}
	}
	return all
}

type call func(s *scene, ctx context.Context, l redlock.Locker, fn workFunc) error

var calls = map[string]call{
	"Do": func(_ *scene, ctx context.Context, l redlock.Locker, fn workFunc) error {
		return redlock.Do(ctx, l, fn)
	},
	"TryDo": func(s *scene, ctx context.Context, l redlock.Locker, fn workFunc) error {
		ran, err := redlock.TryDo(ctx, l, fn)
		if s.deadlocks && !ran && err == nil {
			return redlock.ErrWouldDeadlock // the manual warns that TryDo does not report it
		}
		return err
	},
	"Lead": func(s *scene, ctx context.Context, l redlock.Locker, fn workFunc) error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		first := true
		return redlock.Lead(ctx, l, func(ctx context.Context) error {
			if !first { // a later term meets no incident
				s.finished, s.returned = true, nil
				return nil
			}
			first = false
			return fn(ctx)
		})
	},
}

// play runs an ending, inside an outer call unless that is nil.
func (s *scene) play(end ending, inner, outer call) error {
	record := func(fn workFunc) workFunc {
		return func(ctx context.Context) error {
			s.started = true
			s.returned = fn(ctx)
			return s.returned
		}
	}
	if outer == nil {
		fn := end(s)
		return inner(s, s.ctx, s.newLock(s.Client(), s.options...), record(fn))
	}
	// The outer lease outlasts the inner one, so that their errors differ.
	return outer(s, s.ctx, s.Client().Mutex("outer", redlock.WithTTL(time.Minute)), record(func(ctx context.Context) error {
		s.ctx = ctx
		fn := end(s)
		err := inner(s, s.ctx, s.newLock(s.Client(), s.options...), fn)
		if err == nil {
			return nil
		}
		s.elsewhere = false // the inner lock's holder does not finish the outer function
		return err
	}))
}

// A caller that takes the first matching row neither repeats finished work, nor skips work that nobody does.
func TestErrorTable_AdviceIsSafe(t *testing.T) {
	table, used := readErrorTable(t), map[string]bool{}
	check := func(setting string, masters int, newLock locktest.Factory, inner, outer call) {
		for name, end := range endings() {
			t.Run(setting+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newScene(t, masters, newLock)
					err := s.play(end, inner, outer)
					if harm := table.harm(err, s.job); harm != "" {
						t.Errorf("the table %s\nerror: %v", harm, err)
					}
					if row, ok := table.first(err, s.returned); ok {
						used[row.text] = true
					}
				})
			})
		}
	}
	for name, inner := range calls {
		for _, kind := range locktest.Size(locktest.SelectedKinds(), []string{"fair group", "one permit"}) {
			for _, masters := range locktest.Size([]int{1, 2, 3, 5}, []int{1, 3}) {
				check(fmt.Sprintf("%s/%s on %d", name, kind, masters), masters, locktest.ExclusiveKinds[kind], inner, nil)
			}
		}
		for outerName, outer := range calls {
			check(name+" in "+outerName, 3, locktest.ExclusiveKinds["mutex"], inner, outer)
		}
	}
	for _, row := range table {
		if !used[row.text] {
			t.Errorf("no ending leads to %s", row.text)
		}
	}
}
