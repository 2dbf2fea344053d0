package redlock_test

import (
	"context"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// While a caller waits through an outage, the log reports it once with each master's error, and then the recovery.
func TestLog_ReportsOutageAndRecovery(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var log locktest.Log
		c := cl.Client(log.Option(), redlock.WithRestartGuard(false))
		for _, n := range cl.Nodes {
			n.Stop()
		}
		time.AfterFunc(time.Hour, func() {
			locktest.WantLines(t, log.Since(0),
				`level=WARN msg="redlock: a master gives no usable answer" node=n1 error="connection refused" failures=1`,
				`level=WARN msg="redlock: a master gives no usable answer" node=n2 error="connection refused" failures=1`,
				`level=ERROR msg="redlock: no quorum: nothing can be locked until more masters vote" answers="n1: connection refused; n2: connection refused"`,
				`level=WARN msg="redlock: a master gives no usable answer" node=n3 error="connection refused" failures=1`,
				`level=WARN msg="redlock: a master gives no usable answer" node=n1 error="connection refused" failures=10`,
				`level=WARN msg="redlock: a master gives no usable answer" node=n2 error="connection refused" failures=10`,
				`level=WARN msg="redlock: a master gives no usable answer" node=n3 error="connection refused" failures=10`,
			)
			for _, n := range cl.Nodes {
				n.Start()
			}
		})
		locktest.WantErr(t, redlock.Do(context.Background(), c.Mutex("a"), locktest.Noop), nil)
		ended := log.Since(7)
		if len(ended) != 4 {
			t.Fatalf("%q", ended)
		}
		for i, want := range []string{
			"a master votes again", "a master votes again", "there is a quorum again", "a master votes again",
		} {
			if !strings.HasPrefix(ended[i], "level=INFO") || !strings.Contains(ended[i], want) {
				t.Errorf("%q, want %q", ended[i], want)
			}
		}
	})
}

// Without WithLogger, the client uses the default logger at the time of logging.
func TestLog_UsesDefaultLogger(t *testing.T) {
	before := slog.Default()
	defer slog.SetDefault(before)
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var log locktest.Log
		c := cl.Client(redlock.WithLogger(nil))
		slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
		l := locktest.Acquire(t, c.Mutex("a", redlock.WithMaxHold(time.Second)))
		<-l.Context().Done()
		if got := strings.Join(log.Since(0), "\n"); !strings.Contains(got, "redlock: lease lost") {
			t.Errorf("logged %q", got)
		}
	})
}

// Quarantined masters reply but do not vote, so a majority of them is an outage.
func TestLog_ReportsQuarantinedMajority(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var log locktest.Log
		c := cl.Client(log.Option(), redlock.WithMaxTTL(time.Minute))
		locktest.Release(t, locktest.Acquire(t, c.Mutex("a")))
		for _, n := range cl.Nodes[:2] {
			n.Wipe()
		}
		_, err := c.Mutex("a", redlock.WithWait(8*time.Second)).Acquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNoQuorum)
		got := strings.Join(log.Since(0), "\n")
		if !regexp.MustCompile(`level=ERROR msg="redlock: no quorum: [^"]+" answers="n1: quarantined for another 5[0-9.]+s: .*; n2: quarantined`).MatchString(got) {
			t.Errorf("logged %s", got)
		}
		locktest.Release(t, locktest.Acquire(t, c.Mutex("a")))
		if lines := strings.Join(log.Since(0), "\n"); !strings.Contains(lines, "there is a quorum again") ||
			strings.Count(lines, "votes again") != 2 {
			t.Errorf("logged %s", lines)
		}
	})
}

// Two masters restart while the only caller extends a lease. They reply, but cannot grant locks yet.
func TestLog_OutageEndsWhenMastersVote(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var log locktest.Log
		var rec locktest.Recorder
		c := cl.Client(log.Option(), redlock.WithMaxTTL(time.Minute), redlock.WithObserver(rec.Observe))
		l := locktest.Acquire(t, c.Mutex("a", redlock.WithTTL(5*time.Minute), redlock.WithAutoExtend(false)))
		for _, n := range cl.Nodes[:2] {
			n.Stop()
		}
		_, err := c.Mutex("b").TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNoQuorum)
		for _, n := range cl.Nodes[:2] {
			n.Start()
		}
		for range 5 {
			time.Sleep(10 * time.Second)
			locktest.WantErr(t, l.Extend(t.Context(), 5*time.Minute), nil)
		}
		if got := strings.Join(log.Since(0), "\n"); strings.Contains(got, "votes again") ||
			strings.Contains(got, "quorum again") {
			t.Errorf("while no master votes: %s", got)
		}
		locktest.WantEvents(t, locktest.FilterEvents[redlock.QuorumEvent](rec.Since(0)), "quorum up: false")
		lines := locktest.FilterEvents[redlock.NodeEvent](rec.Since(0))
		if last, _ := lines[len(lines)-1].(redlock.NodeEvent); len(lines) != 4 || !last.Up {
			t.Errorf("events for two recovered masters: %+v", lines)
		}
		time.Sleep(time.Minute)
		locktest.WantErr(t, l.Extend(t.Context(), 5*time.Minute), nil)
		locktest.WantEvents(t, locktest.FilterEvents[redlock.QuorumEvent](rec.Since(0)), "quorum up: false", "quorum up: true")
		if got := strings.Join(log.Since(0), "\n"); strings.Count(got, "votes again") != 2 ||
			strings.Count(got, "quorum again") != 1 {
			t.Errorf("after recovery: %s", got)
		}
	})
}

// A first deployment is not an outage, regardless of the masters' uptime.
func TestLog_QuietOnBootstrap(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		for _, n := range cl.Nodes {
			n.Evict(node.RecordKey("lock"))
			n.Stop()
			n.Start()
		}
		time.Sleep(10 * time.Second)
		var log locktest.Log
		locktest.Release(t, locktest.Acquire(t, cl.Client(log.Option()).Mutex("a")))
		locktest.WantLines(t, log.Since(0), "")
	})
}

// Under load, a flapping master would flood the log.
func TestLog_ThrottlesFlappingMaster(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var log locktest.Log
		c := cl.Client(log.Option(), redlock.WithRestartGuard(false))
		for range 600 {
			cl.Nodes[1].Stop()
			locktest.Release(t, locktest.Acquire(t, c.Mutex("a")))
			cl.Nodes[1].Start()
			locktest.Release(t, locktest.Acquire(t, c.Mutex("a")))
			time.Sleep(time.Second)
		}
		if got := log.Since(0); len(got) != 2*10 { // one failure and one recovery per minute
			t.Errorf("%d lines in ten minutes: %q", len(got), got)
		}
	})
}

// A full send queue is local backpressure and says nothing about the master's health.
func TestLog_FullQueueIsNoNodeFailure(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var log locktest.Log
		c := cl.Client(log.Option())
		c.Links[1].Inject(locktest.Reply(node.NotSent(node.ErrQueueFull)))
		locktest.Release(t, locktest.Acquire(t, c.Mutex("a")))
		locktest.WantLines(t, log.Since(0), "")
	})
}

func TestLog_FlushedByClose(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		log := &slowHandler{Handler: slog.DiscardHandler}
		c := cl.Client(redlock.WithLogger(slog.New(log)))
		l := locktest.Acquire(t, c.Mutex("a", redlock.WithMaxHold(time.Second)))
		<-l.Context().Done()
		locktest.WantErr(t, c.Close(), nil)
		if log.lines != 1 {
			t.Errorf("%d lines written by the end of Close, want 1", log.lines)
		}
	})
}

// A full pipe or a slow disk can block a logger, even in Enabled.
func TestLog_HungLoggerDoesNotDelayExpiry(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		hang := make(chan struct{})
		defer close(hang)
		c := cl.Client(redlock.WithLogger(slog.New(blockingHandler{slog.DiscardHandler, hang})))
		first := locktest.Acquire(t, c.Mutex("a", redlock.WithMaxHold(time.Second)))
		second := locktest.Acquire(t, c.Mutex("b", redlock.WithMaxHold(2*time.Second)))
		time.Sleep(2 * time.Second)
		synctest.Wait()
		locktest.WantEnded(t, first, redlock.ErrLeaseLost)
		locktest.WantEnded(t, second, redlock.ErrLeaseLost)
	})
}

func TestLog_OmitsSecrets(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var log strings.Builder
		c := cl.Client(redlock.WithLogger(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))))
		l := locktest.Acquire(t, c.Mutex("secret-free"))
		_, err := c.Mutex("secret-free").TryAcquire(t.Context())
		time.Sleep(ttl)
		locktest.WantEnded(t, l, redlock.ErrLeaseLost)
		_ = c.Close()
		synctest.Wait()
		for what, text := range map[string]string{"log": log.String(), "error": err.Error()} {
			if strings.Contains(text, l.Holder()) {
				t.Errorf("the %s exposes the holder ID: %s", what, text)
			}
		}
		if !strings.Contains(log.String(), "secret-free") {
			t.Errorf("the lease loss was not logged: %q", log.String())
		}
	})
}

// blockingHandler blocks on a channel in Enabled.
type blockingHandler struct {
	slog.Handler
	hang chan struct{}
}

func (m blockingHandler) Enabled(context.Context, slog.Level) bool {
	<-m.hang
	return true
}
