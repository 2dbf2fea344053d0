package redlock_test

import (
	"context"
	"errors"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/redlock"
)

// logger writes what happened, without the times.
func (l *lines) logger() redlock.ClientOption {
	return redlock.WithLogger(slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey || a.Key == "after" {
			return slog.Attr{}
		}
		return a
	}})))
}

// since returns the lines that came after the first n.
func (l *lines) since(n int) (news []string) {
	settle()
	all := strings.Split(strings.TrimSpace(l.String()), "\n")
	return all[min(n, len(all)):]
}

func wantLines(t *testing.T, got []string, want ...string) {
	t.Helper()
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("logged\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// A caller without a deadline waits through an outage. Who looks at the log finds out why: once, with each master's answer;
// and that it is over.
func TestDoWaitsThroughAnOutageAndTheLogTellsOfIt(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		var log lines
		c := w.client(log.logger(), redlock.WithRestartGuard(false))
		for _, n := range w.nodes {
			n.Stop()
		}
		time.AfterFunc(time.Hour, func() {
			wantLines(t, log.since(0),
				`level=WARN msg="redlock: a master gives no usable answer" node=n1 error="connection refused" failures=1`,
				`level=WARN msg="redlock: a master gives no usable answer" node=n2 error="connection refused" failures=1`,
				`level=ERROR msg="redlock: no quorum: nothing can be locked until more masters vote" answers.n1="connection refused" answers.n2="connection refused"`,
				`level=WARN msg="redlock: a master gives no usable answer" node=n3 error="connection refused" failures=1`,
				`level=WARN msg="redlock: a master gives no usable answer" node=n1 error="connection refused" failures=10`,
				`level=WARN msg="redlock: a master gives no usable answer" node=n2 error="connection refused" failures=10`,
				`level=WARN msg="redlock: a master gives no usable answer" node=n3 error="connection refused" failures=10`,
			)
			for _, n := range w.nodes {
				n.Start()
			}
		})
		wantErr(t, redlock.Do(context.Background(), c.Mutex("a"), nothing), nil)
		over := log.since(7)
		if len(over) != 4 {
			t.Fatalf("%q", over)
		}
		for i, want := range []string{"a master votes again", "a master votes again", "there is a quorum again", "a master votes again"} {
			if !strings.HasPrefix(over[i], "level=INFO") || !strings.Contains(over[i], want) {
				t.Errorf("%q, want %q", over[i], want)
			}
		}
	})
}

// A program that says nothing of a logger finds out all the same, by the logger that it uses by then.
func TestTheLogIsThatOfTheProgram(t *testing.T) {
	before := slog.Default()
	defer slog.SetDefault(before)
	bubble(t, 3, func(t *testing.T, w *world) {
		var log lines
		c := w.client(redlock.WithLogger(nil))
		slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
		l := acquire(t, c.Mutex("a", redlock.WithMaxHold(time.Second)))
		<-l.Context().Done()
		if got := strings.Join(log.since(0), "\n"); !strings.Contains(got, "redlock: lease lost") {
			t.Errorf("logged %q", got)
		}
	})
}

// Masters that have restarted answer, but do not vote yet. If they are too many, nothing can be locked either.
func TestTheLogTellsOfAnOutageOfSilentMasters(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		var log lines
		c := w.client(log.logger(), redlock.WithMaxTTL(time.Minute))
		release(t, acquire(t, c.Mutex("a")))
		for _, n := range w.nodes[:2] {
			n.Wipe()
		}
		_, err := c.Mutex("a", redlock.WithWait(8*time.Second)).Acquire(t.Context())
		wantErr(t, err, redlock.ErrNoQuorum)
		got := strings.Join(log.since(0), "\n")
		if !regexp.MustCompile(`level=ERROR msg="redlock: no quorum: [^"]+" answers.n1="does not vote for another 5[0-9.]+s: .*answers.n2="does not vote`).MatchString(got) {
			t.Errorf("logged %s", got)
		}
		release(t, acquire(t, c.Mutex("a")))
		if news := strings.Join(log.since(0), "\n"); !strings.Contains(news, "there is a quorum again") || strings.Count(news, "votes again") != 2 {
			t.Errorf("logged %s", news)
		}
	})
}

// Two masters restart, and the only caller extends a lease. They answer, but nobody can get a lock yet.
func TestTheOutageIsOverWhenMastersVoteAndNotWhenTheyAnswer(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		var log lines
		var d diary
		c := w.client(log.logger(), redlock.WithMaxTTL(time.Minute), redlock.WithObserver(d.observe))
		l := acquire(t, c.Mutex("a", redlock.WithTTL(5*time.Minute), redlock.WithAutoExtend(false)))
		for _, n := range w.nodes[:2] {
			n.Stop()
		}
		_, err := c.Mutex("b").TryAcquire(t.Context())
		wantErr(t, err, redlock.ErrNoQuorum)
		for _, n := range w.nodes[:2] {
			n.Start()
		}
		for range 5 {
			time.Sleep(10 * time.Second)
			wantErr(t, l.Extend(t.Context(), 5*time.Minute), nil)
		}
		if got := strings.Join(log.since(0), "\n"); strings.Contains(got, "votes again") || strings.Contains(got, "quorum again") {
			t.Errorf("while no master votes: %s", got)
		}
		wantEvents(t, onlyEvents[redlock.QuorumEvent](d.since(0)), "quorum up: false")
		news := onlyEvents[redlock.NodeEvent](d.since(0))
		if last, _ := news[len(news)-1].(redlock.NodeEvent); len(news) != 4 || !last.Up {
			t.Errorf("of two masters that answer again: %+v", news)
		}
		time.Sleep(time.Minute)
		wantErr(t, l.Extend(t.Context(), 5*time.Minute), nil)
		wantEvents(t, onlyEvents[redlock.QuorumEvent](d.since(0)), "quorum up: false", "quorum up: true")
		if got := strings.Join(log.since(0), "\n"); strings.Count(got, "votes again") != 2 || strings.Count(got, "quorum again") != 1 {
			t.Errorf("in the end: %s", got)
		}
	})
}

// A first deployment is no outage, however long ago the masters were started.
func TestNewMastersAreNoNews(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		for _, n := range w.nodes {
			n.Evict(node.RecordKey("lock"))
			n.Stop()
			n.Start()
		}
		time.Sleep(10 * time.Second)
		var log lines
		release(t, acquire(t, w.client(log.logger()).Mutex("a")))
		wantLines(t, log.since(0), "")
	})
}

// Under load a master that answers now and then would fill the log.
func TestAMasterThatComesAndGoesIsToldOfOnceAMinute(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		var log lines
		c := w.client(log.logger(), redlock.WithRestartGuard(false))
		for range 600 {
			w.nodes[1].Stop()
			release(t, acquire(t, c.Mutex("a")))
			w.nodes[1].Start()
			release(t, acquire(t, c.Mutex("a")))
			time.Sleep(time.Second)
		}
		if got := log.since(0); len(got) != 2*10 { // its illness, and that it is over
			t.Errorf("%d lines in ten minutes: %q", len(got), got)
		}
	})
}

// A master that is slower than the others has a queue here. Whoever finds it full has learnt nothing of the master.
func TestAFullQueueIsNoSickMaster(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		var log lines
		c := w.client(log.logger())
		c.lines[1].meddle(answer(node.NotSent(node.ErrQueueFull)))
		release(t, acquire(t, c.Mutex("a")))
		wantLines(t, log.since(0), "")
	})
}

func TestALeaseThatAnOutageEndedSaysSo(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		var log lines
		c := w.client(log.logger())
		l := acquire(t, c.Mutex("a", redlock.WithTTL(10*time.Second), redlock.WithAutoExtend(true)))
		w.nodes[0].Stop()
		w.nodes[1].Freeze()
		<-l.Context().Done()
		for what, err := range map[string]error{"cause": context.Cause(l.Context()), "release": l.Release(t.Context())} {
			wantErr(t, err, redlock.ErrLeaseLost)
			wantErr(t, err, redlock.ErrNoQuorum)
			var e *redlock.Error
			if !errors.As(err, &e) || len(e.Votes) != 3 || e.Votes[0].Err == nil || e.Votes[1].Err == nil {
				t.Errorf("%s: it does not have the nodes' answers: %v", what, err)
			}
			for _, want := range []string{"its time ran out", "extensions had failed", "n1: unknown, connection refused", "n2: unknown, no answer within"} {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("%s: %v does not say %q", what, err, want)
				}
			}
		}
		if got := strings.Join(log.since(0), "\n"); strings.Count(got, "lease lost") != 1 || !strings.Contains(got, `name=a reason="its time ran out`) {
			t.Errorf("logged %s", got)
		}
	})
}

// A program that closes its client and ends loses no line.
func TestCloseWaitsForTheLog(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		log := &slowly{Handler: slog.DiscardHandler}
		c := w.client(redlock.WithLogger(slog.New(log)))
		l := acquire(t, c.Mutex("a", redlock.WithMaxHold(time.Second)))
		<-l.Context().Done()
		wantErr(t, c.Close(), nil)
		if log.lines != 1 {
			t.Errorf("%d lines written by the end of Close, want 1", log.lines)
		}
	})
}

// slowly is a logger that takes its time.
type slowly struct {
	slog.Handler
	lines int
}

func (s *slowly) Enabled(context.Context, slog.Level) bool { return true }

func (s *slowly) Handle(context.Context, slog.Record) error {
	time.Sleep(10 * time.Millisecond)
	s.lines++
	return nil
}

// A full pipe or a slow disk may block a logger, also where it is asked for its level. Leases end all the same.
func TestALoggerThatHangsKeepsNoContextAlive(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		hang := make(chan struct{})
		defer close(hang)
		c := w.client(redlock.WithLogger(slog.New(mute{slog.DiscardHandler, hang})))
		first := acquire(t, c.Mutex("a", redlock.WithMaxHold(time.Second)))
		second := acquire(t, c.Mutex("b", redlock.WithMaxHold(2*time.Second)))
		time.Sleep(2 * time.Second)
		synctest.Wait()
		wantOver(t, first, redlock.ErrLeaseLost)
		wantOver(t, second, redlock.ErrLeaseLost)
	})
}

// mute is a logger that waits for a channel before it says anything.
type mute struct {
	slog.Handler
	hang chan struct{}
}

func (m mute) Enabled(context.Context, slog.Level) bool {
	<-m.hang
	return true
}
