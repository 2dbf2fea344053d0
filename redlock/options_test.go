package redlock_test

import (
	"errors"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

func TestNames_DoNotCollide(t *testing.T) {
	names := []string{
		"a", "A", "a ", " a", "a,b", "a:b", "x:fence", "x:redlock:fence", "x", "x}", "{x", "{x}", "{x}y", "y{x}", "{}", "{}x", "}{", "{{x}}",
		"{lock:x}", "{lock:x}:redlock:fence", "lock:x", ":redlock:fence", "{x}:redlock:fence", "x:redlock:gone:y", ":", "*", "?[a]", "\\",
		"naïve", "nai\u0308ve", "ключ", "鍵", "🔒", "\x00", "a\x00b", "\n", "\r\n", "\xff\xfe", "\xed\xa0\x80", "%s%d",
		strings.Repeat("n", redlock.MaxNameLen), strings.Repeat("é", redlock.MaxNameLen/2), strings.Repeat("{",
			redlock.MaxNameLen),
	}
	for _, prefix := range []string{"lock", "p{q}", "a:b", "é"} {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			c := cl.Client(redlock.WithKeyPrefix(prefix))
			records := 4 // two restart records each for this prefix and the default
			if prefix == "lock" {
				records = 2
			}
			locktest.Release(t, locktest.Acquire(t, c.Mutex(names[0])))
			synctest.Wait() // all three masters vote from here on
			leases := make([]*redlock.Lease, len(names))
			for i, name := range names {
				l, err := c.Mutex(name).TryAcquire(t.Context())
				if err != nil {
					t.Fatalf("prefix %q: %v", prefix, err)
				}
				leases[i] = l
			}
			if n := len(cl.Nodes[0].Keys()); n != 2*len(names)+records {
				t.Errorf("%d keys for %d names, want a lock and a counter for each, and the records", n, len(names))
			}
			for i, l := range leases {
				if l.Name() != names[i] {
					t.Errorf("lease of %q, want %q", l.Name(), names[i])
				}
				locktest.WantErr(t, l.Verify(t.Context()), nil)
				locktest.Release(t, l)
			}
			if n := len(cl.Nodes[0].Keys()); n != len(names)+records {
				t.Errorf("%d keys after the release of %d names, want the counters and the records", n, len(names))
			}
		})
	}
}

func TestNames_ValidatedBeforeSend(t *testing.T) {
	tests := []struct{ prefix, name, substrings string }{
		{"lock", "", "empty"},
		{"lock", strings.Repeat("n", redlock.MaxNameLen+1), "512"},
		{"", "", "empty"},
		{"", "{x}:redlock:fence", "{x}:redlock:fence"},
	}
	for _, test := range tests {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			c := cl.Client(redlock.WithKeyPrefix(test.prefix))
			m := c.Mutex(test.name)
			_, err := m.Acquire(t.Context())
			_, err2 := m.TryAcquire(t.Context())
			for _, err := range []error{err, err2} {
				locktest.WantErr(t, err, redlock.ErrInvalid, locktest.Not(redlock.ErrNotAcquired, redlock.ErrNoQuorum))
				locktest.WantErr(t, err, redlock.ErrInvalidName)
				if !strings.Contains(err.Error(), test.substrings) {
					t.Errorf("%v does not contain %q", err, test.substrings)
				}
				if len(err.Error()) > 1000 {
					t.Errorf("an error of %d bytes", len(err.Error()))
				}
			}
			if n := c.Links[0].Calls(); n != 0 {
				t.Errorf("%d calls for an invalid name", n)
			}
		})
	}
}

func TestOptions_InvalidDefaults(t *testing.T) {
	for _, test := range badOptions {
		t.Run(test.name, func(t *testing.T) {
			_, err := bridge.Redlock.New(threeNodes(), drift.Plain{}, redlock.WithNodeTimeout(locktest.NodeTimeout), test.opt)
			wantInvalid(t, err, test.substrings)
		})
	}
}

func TestOptions_InvalidForLock(t *testing.T) {
	for _, test := range badOptions {
		t.Run(test.name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				c := cl.Client()
				m := c.Mutex("a", test.opt)
				_, err := m.Acquire(t.Context())
				wantInvalid(t, err, test.substrings)
				_, err = m.TryAcquire(t.Context())
				wantInvalid(t, err, test.substrings)
				wantInvalid(t, redlock.Do(t.Context(), m, locktest.Noop), test.substrings)
				ran, err := redlock.TryDo(t.Context(), m, locktest.Noop)
				wantInvalid(t, err, test.substrings)
				if n := c.Links[0].Calls(); ran || n != 0 {
					t.Errorf("ran: %v, calls: %d", ran, n)
				}
			})
		})
	}
}

func TestOptions_InvalidForClient(t *testing.T) {
	tests := []struct {
		name       string
		opts       []redlock.ClientOption
		substrings []string
	}{
		{"negative drift", []redlock.ClientOption{redlock.WithDriftFactor(-0.1)}, []string{"-0.1"}},
		{"drift factor 0.5", []redlock.ClientOption{redlock.WithDriftFactor(0.5)}, []string{"0.5"}},
		{"NaN drift factor", []redlock.ClientOption{redlock.WithDriftFactor(math.NaN())}, []string{"NaN"}},
		{"label too long", []redlock.ClientOption{redlock.WithLabel(strings.Repeat("x", 101))}, []string{"101", "100"}},
		{"multiline lock label", []redlock.ClientOption{redlock.WithLockLabel("a\nb")}, []string{`WithLockLabel("a\nb")`}},
		{"multiline label", []redlock.ClientOption{redlock.WithLabel("a\nb")}, []string{`"a\nb"`}},
		{"negative node timeout", []redlock.ClientOption{redlock.WithNodeTimeout(-1)}, []string{"-1ns"}},
		{"bare number as node timeout", []redlock.ClientOption{redlock.WithNodeTimeout(30)}, []string{"30ns"}},
		{"node timeout equal to the TTL", []redlock.ClientOption{redlock.WithNodeTimeout(ttl)}, []string{"10s"}},
		{"node timeout too long for the extend interval", []redlock.ClientOption{
			redlock.WithNodeTimeout(6 * time.Second), redlock.WithExtendInterval(5 * time.Second), redlock.WithRestartGuard(false),
		}, []string{"6s", "5s"}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			_, err := bridge.Redlock.New(threeNodes(), drift.Plain{}, test.opts...)
			wantInvalid(t, err, test.substrings)
		})
	}
}

func TestOptions_NilDoesNotPanic(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		for _, open := range []func() error{
			func() error {
				c, err := bridge.Redlock.New(threeNodes(), drift.Plain{}, nil)
				if c != nil {
					defer c.Close()
				}
				return err
			},
			func() error { _, err := cl.Client().Mutex("a", nil).TryAcquire(t.Context()); return err },
		} {
			if err := open(); err != nil && !errors.Is(err, redlock.ErrInvalid) {
				t.Error(err)
			}
		}
		c, err := bridge.Redlock.New(threeNodes(), drift.Plain{}, redlock.WithLogger(nil))
		if err == nil {
			defer c.Close()
		}
		locktest.WantErr(t, err, nil)
	})
}

func TestOptions_ScopedToLock(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client(redlock.WithTTL(2 * time.Second))
		locktest.WantHeld(t, locktest.Acquire(t,
			c.Mutex("a", redlock.WithTTL(time.Minute), redlock.WithAutoExtend(true))), locktest.Validity(time.Minute))
		l := locktest.Acquire(t, c.Mutex("b"))
		locktest.WantHeld(t, l, locktest.Validity(2*time.Second))
		if l.AutoExtending() {
			t.Error("inherited another lock's option")
		}
	})
}

// Zero may come from an unset configuration field, or reset a client default for one lock.
func TestOptions_ZeroMeansDefault(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client(redlock.WithDriftFactor(0), redlock.WithNodeTimeout(0), redlock.WithMaxTTL(0),
			redlock.WithTTL(5*time.Second),
			redlock.WithMinHold(10*time.Second), redlock.WithMaxHold(20*time.Second), redlock.WithWait(time.Second), redlock.WithExtendInterval(time.Second))
		m := c.Mutex("a", redlock.WithTTL(0), redlock.WithMinHold(0), redlock.WithMaxHold(0), redlock.WithWait(0),
			redlock.WithExtendInterval(0))
		l := locktest.Acquire(t, m)
		locktest.WantHeld(t, l, locktest.Validity(ttl))
		locktest.WantErr(t, l.Extend(t.Context(), time.Minute), nil)
		time.AfterFunc(30*time.Second, func() { locktest.Release(t, l) })
		locktest.WantElapsed(t, 30*time.Second, func() { locktest.Acquire(t, m) })
	})
}

func TestOptions_LastWins(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		m := cl.Client().Mutex("a", redlock.WithTTL(time.Second), redlock.WithTTL(time.Minute))
		locktest.WantHeld(t, locktest.Acquire(t, m), locktest.Validity(time.Minute))
	})
}

// Users write the maximum duration to mean "forever". It must either work or be rejected.
func TestOptions_MaxDurationDoesNotOverflow(t *testing.T) {
	tests := map[string]redlock.Option{
		"TTL":            redlock.WithTTL(forever),
		"TTL of years":   redlock.WithTTL(forever / 4),
		"wait":           redlock.WithWait(forever),
		"max hold":       redlock.WithMaxHold(forever),
		"fence idle TTL": redlock.WithFenceIdleTTL(forever),
		"delay":          redlock.WithRetry(redlock.RetryPolicy{Delay: forever}),
		"max delay":      redlock.WithRetry(redlock.RetryPolicy{MaxDelay: forever, Multiplier: 1e300}),
		"multiplier":     redlock.WithRetry(redlock.RetryPolicy{Multiplier: math.Inf(1)}),
	}
	for name, opt := range tests {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				l, err := cl.Client().Mutex("a", opt).Acquire(t.Context())
				if errors.Is(err, redlock.ErrInvalid) {
					return
				}
				locktest.WantErr(t, err, nil)
				time.Sleep(time.Second)
				if l.Validity() < locktest.Validity(ttl)-time.Second {
					t.Errorf("validity %v", l.Validity())
				}
				cl.WantLocks(3)
				token := l.Token()
				locktest.Release(t, l)
				if next := locktest.Acquire(t, cl.Client().Mutex("a")); next.Token() <= token {
					t.Errorf("token %d after %d", next.Token(), token)
				}
			})
		})
	}
}

// Huge durations must not overflow into negative ones.
func TestOptions_RejectsExcessiveDurations(t *testing.T) {
	const endless = time.Duration(math.MaxInt64)
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		cl.Options = locktest.Unguarded
		c := cl.Client()
		for name, opt := range map[string]redlock.Option{
			"TTL": redlock.WithTTL(endless), "wait": redlock.WithWait(endless), "interval": redlock.WithExtendInterval(endless),
			"max hold": redlock.WithMaxHold(endless), "idle TTL": redlock.WithFenceIdleTTL(endless),
			"delay":     redlock.WithRetry(redlock.RetryPolicy{Delay: endless, Jitter: endless}),
			"max delay": redlock.WithRetry(redlock.RetryPolicy{MaxDelay: endless}),
		} {
			_, err := c.Mutex("a", opt).TryAcquire(t.Context())
			if !errors.Is(err, redlock.ErrInvalid) || !strings.Contains(err.Error(), redlock.MaxDuration.String()) {
				t.Errorf("%s: %v", name, err)
			}
		}
		l := locktest.Acquire(t, c.Mutex("a", redlock.WithTTL(redlock.MaxDuration),
			redlock.WithFenceIdleTTL(redlock.MaxDuration)))
		locktest.WantErr(t, l.Extend(t.Context(), endless), redlock.ErrInvalid)
		locktest.WantErr(t, l.Extend(t.Context(), redlock.MaxDuration), nil)
		locktest.Release(t, l)
	})
}

func TestOptions_TTLTruncatedToMilliseconds(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		l := locktest.Acquire(t, cl.Client().Mutex("a", redlock.WithTTL(time.Second+999*time.Microsecond)))
		if v := l.Validity(); v > locktest.Validity(time.Second) {
			t.Errorf("validity %v exceeds that of a 1 s TTL", v)
		}
	})
}

func TestOptions_PrefixesIsolateLocks(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.Acquire(t, cl.Client().Mutex("a"))
		locktest.Acquire(t, cl.Client(redlock.WithKeyPrefix("")).Mutex("a"))
		locktest.Acquire(t, cl.Client(redlock.WithKeyPrefix("other")).Mutex("a"))
		_, err := cl.Client(redlock.WithKeyPrefix("lock")).Mutex("a").TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNotAcquired)
		_, err = cl.Client(redlock.WithKeyPrefix("")).Mutex("lock:a").TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNotAcquired) // as documented, the key is PREFIX:NAME
	})
}

// badOptions are invalid both as client defaults and for one lock. The error must name the values.
var badOptions = []struct {
	name       string
	opt        redlock.Option
	substrings []string
}{
	{"negative TTL", redlock.WithTTL(-time.Second), []string{"-1s"}},
	{"bare number as TTL", redlock.WithTTL(30), []string{"30ns", "10ms"}},
	{"TTL just too short", redlock.WithTTL(redlock.MinDuration - 1), []string{"10ms"}},
	{"negative wait", redlock.WithWait(-time.Second), []string{"-1s"}},
	{"bare number as wait", redlock.WithWait(30), []string{"30ns", "10ms"}},
	{"negative extend interval", redlock.WithExtendInterval(-time.Second), []string{"-1s"}},
	{"bare number as extend interval", redlock.WithExtendInterval(30), []string{"30ns"}},
	{"extend interval equal to the TTL", redlock.WithExtendInterval(ttl), []string{"10s"}},
	{"extend interval above the TTL", redlock.WithExtendInterval(ttl + time.Second), []string{"11s", "10s"}},
	{
		"extend interval without room for the node timeout",
		redlock.WithExtendInterval(locktest.Validity(ttl) - locktest.NodeTimeout + 1),
		[]string{"100ms", "10s"},
	},
	{"huge extend interval", redlock.WithExtendInterval(forever), []string{"10s"}},
	{"negative max hold", redlock.WithMaxHold(-time.Second), []string{"-1s"}},
	{"bare number as max hold", redlock.WithMaxHold(30), []string{"30ns"}},
	{"negative fence idle TTL", redlock.WithFenceIdleTTL(-time.Second), []string{"-1s"}},
	{"bare number as fence idle TTL", redlock.WithFenceIdleTTL(30), []string{"30ns"}},
	{"negative attempts", redlock.WithRetry(redlock.RetryPolicy{Attempts: -1}), []string{"-1"}},
	{"negative delay", redlock.WithRetry(redlock.RetryPolicy{Delay: -time.Second}), []string{"-1s"}},
	{"bare number as delay", redlock.WithRetry(redlock.RetryPolicy{Delay: 30}), []string{"30ns"}},
	{"negative jitter", redlock.WithRetry(redlock.RetryPolicy{Jitter: -time.Second}), []string{"-1s"}},
	{
		"jitter above the delay",
		redlock.WithRetry(redlock.RetryPolicy{Delay: time.Second, Jitter: 2 * time.Second}),
		[]string{"1s", "2s"},
	},
	{"negative multiplier", redlock.WithRetry(redlock.RetryPolicy{Multiplier: -1}), []string{"-1"}},
	{"NaN multiplier", redlock.WithRetry(redlock.RetryPolicy{Multiplier: math.NaN()}), []string{"NaN"}},
	{"negative max delay", redlock.WithRetry(redlock.RetryPolicy{MaxDelay: -time.Second}), []string{"-1s"}},
}

func threeNodes() []node.Node {
	return []node.Node{
		memnode.New("n1", locktest.NodeTimeout),
		memnode.New("n2", locktest.NodeTimeout),
		memnode.New("n3", locktest.NodeTimeout),
	}
}

func wantInvalid(t *testing.T, err error, substrings []string) {
	t.Helper()
	locktest.WantErr(t, err, redlock.ErrInvalid, locktest.Not(redlock.ErrNotAcquired, redlock.ErrNoQuorum))
	for _, s := range substrings {
		if !strings.Contains(err.Error(), s) {
			t.Errorf("%v does not contain %s", err, s)
		}
	}
}
