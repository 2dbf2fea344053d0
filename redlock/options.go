package redlock

import (
	"cmp"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Limits and defaults of the settings.
const (
	// MaxNameLen is the maximum length of a name, in bytes.
	MaxNameLen = 512

	// MaxNames is the maximum number of names in a group.
	MaxNames = 1000

	// MinDuration is the minimum for a TTL and all other durations, unless their option says otherwise. It also catches
	// a number without a unit: WithTTL(30) means 30 nanoseconds.
	MinDuration = 10 * time.Millisecond

	// MaxDuration is the maximum for all durations: ten years. Where an option allows "for ever" or "no limit", pass 0.
	MaxDuration = 10 * 365 * 24 * time.Hour

	defaultTTL         = 10 * time.Second
	defaultPrefix      = "lock"
	defaultDriftFactor = 0.01
	defaultFenceIdle   = 7 * 24 * time.Hour
	defaultMaxTTL      = time.Minute
	maxNodeTimeout     = 500 * time.Millisecond // for the default, see WithNodeTimeout
	maxLabelLen        = 100

	defaultRetryDelay = 200 * time.Millisecond
	defaultMaxDelay   = 5 * time.Second
)

// ClientOption is a setting of New or Open.
//
// A duration or factor of 0 means the default, unless the option says otherwise. So you can take settings from a struct
// with empty fields, and undo for one lock what you have set for the client.
type ClientOption interface{ applyClient(c *clientConfig) }

// Option is a setting of one lock. If you pass it to New or Open, it is the default for all locks of the client.
type Option interface {
	ClientOption
	applyLock(c *lockConfig)
}

type lockOption func(c *lockConfig)

func (o lockOption) applyLock(c *lockConfig)     { o(c) }
func (o lockOption) applyClient(c *clientConfig) { o(&c.lock) }

type clientOption func(c *clientConfig)

func (o clientOption) applyClient(c *clientConfig) { o(c) }

// durationOption returns an option for one durationOption of a lock.
func durationOption(option string, d time.Duration, field func(c *lockConfig) *time.Duration) Option {
	return lockOption(func(c *lockConfig) {
		c.rejectOutOfRange(option, d)
		*field(c) = d
	})
}

// WithTTL sets how long a lock stays taken if nobody extends it. So this is how long others wait after its holder has
// died. Default 10 s, at least 10 ms, in whole milliseconds.
func WithTTL(d time.Duration) Option {
	return durationOption("WithTTL", cmp.Or(d, defaultTTL), func(c *lockConfig) *time.Duration { return &c.ttl })
}

// WithWait limits how long Acquire waits. After that the error matches ErrWaitExpired, and also ErrNotAcquired or
// ErrNoQuorum. Default, also for 0: Acquire waits until its context ends.
func WithWait(d time.Duration) Option {
	return durationOption("WithWait", d, func(c *lockConfig) *time.Duration { return &c.wait })
}

// WithRetry sets how often and when Acquire tries again.
func WithRetry(p RetryPolicy) Option {
	return lockOption(func(c *lockConfig) {
		c.reject(p.problem())
		c.retry = p
	})
}

// WithAutoExtend sets whether a lease extends itself until it is released or lost, or reaches WithMaxHold. Default: it
// does in Do, TryDo and Lead, but not if you call Acquire or TryAcquire yourself.
func WithAutoExtend(on bool) Option {
	return lockOption(func(c *lockConfig) { c.autoExtend = &on })
}

// WithExtendInterval sets the maximum time between two automatic extensions. Default: a third of the TTL. The interval
// and the node timeout (WithNodeTimeout) must together be shorter than the TTL.
//
// The actual time varies, so that leases from the same moment are not extended all at once. The first extension comes
// after 50 to 100 % of the interval, later ones after 90 to 100 %. If an extension fails, the next one comes sooner.
func WithExtendInterval(d time.Duration) Option {
	return durationOption("WithExtendInterval", d, func(c *lockConfig) *time.Duration { return &c.interval })
}

// WithMaxHold ends a lease after d, even if it was extended. Its context ends with a cause that matches ErrLeaseLost,
// and the lock is free. So a holder that is stuck cannot block others for longer. Default, also for 0: no limit.
func WithMaxHold(d time.Duration) Option {
	return durationOption("WithMaxHold", d, func(c *lockConfig) *time.Duration { return &c.maxHold })
}

// WithMinHold keeps the lock taken for at least d after you acquired it, even if you release or lose it earlier. Nobody
// can get it in that time. Use it for short jobs that every host starts: a job of 5 ms then runs only once, even if the
// hosts' clocks differ by a second. Default, also for 0: no minimum. If a job starts again and again, d must be shorter
// than the time between two starts, or runs are skipped.
//
// If the holder dies, or Shutdown runs out of time, the lock is free after its TTL. d must not be longer than
// WithMaxHold, and should not be longer than WithMaxTTL. Only mutexes and groups can have a minimum.
func WithMinHold(d time.Duration) Option {
	return durationOption("WithMinHold", d, func(c *lockConfig) *time.Duration { return &c.minHold })
}

// WithFair sets whether a mutex or group is granted strictly in the order in which callers began to wait. All clients
// must set it: callers without it still wait for the lock, but may jump the line. A waiter that has died is skipped
// after 3 s.
//
// Default: the order is not strict, as a waiter that does not answer within 0.1 s is skipped. Semaphores and read-write
// locks are always fair.
func WithFair(on bool) Option {
	return lockOption(func(c *lockConfig) { c.fair = on })
}

// WithFenceIdleTTL sets how long the masters remember the last token of a name that nobody uses. 0 means for ever.
// Default 7 days. After that, new tokens are still greater as long as the clocks of clients and masters differ by less
// than d.
func WithFenceIdleTTL(d time.Duration) Option {
	return durationOption("WithFenceIdleTTL", d, func(c *lockConfig) *time.Duration { return &c.fenceIdle })
}

// WithKeyPrefix sets what the keys on the masters begin with. The key of a lock is PREFIX:NAME. If the prefix is "", it
// is just NAME, as other Redlock libraries have it. Default "lock". All clients that share locks need the same prefix.
// Leave out the colon: "x:" yields x::NAME, and a warning in the log.
func WithKeyPrefix(prefix string) ClientOption {
	return clientOption(func(c *clientConfig) { c.prefix = prefix })
}

// WithDriftFactor sets by how much the speed of clocks may differ, as a part of the TTL. Your lease ends earlier by
// this part and 2 ms: after 9.898 s if the TTL is 10 s. Default 0.01, which is 1 %. It must be below 0.5.
func WithDriftFactor(f float64) ClientOption {
	return clientOption(func(c *clientConfig) {
		if math.IsNaN(f) || f < 0 || f >= 0.5 {
			c.reject(fmt.Sprintf("WithDriftFactor(%v) must be 0 or more and below 0.5; 0.01 means 1 %% of the TTL", f))
		}
		c.driftFactor = cmp.Or(f, defaultDriftFactor)
	})
}

// WithNodeTimeout limits how long a master may take to answer. If a connection has to be made first, it may take four
// times as long. The timeouts of your own Redis clients do not count.
//
// Default: a tenth of the client's TTL, but at most 500 ms, and at most a third of the lock's TTL. The node timeout and
// the extend interval (WithExtendInterval) must together be shorter than the TTL.
func WithNodeTimeout(d time.Duration) ClientOption {
	return clientOption(func(c *clientConfig) {
		c.rejectOutOfRange("WithNodeTimeout", d)
		c.nodeTimeout = d
	})
}

// WithLabel sets the name by which others see who holds a lock: in their error if they do not get it, and in Inspect.
// It is up to 100 bytes of text, without control characters. Default: the host name and the process id, as in "web-3
// (pid 4711)". For no label, pass "".
func WithLabel(label string) ClientOption {
	return clientOption(func(c *clientConfig) {
		switch {
		case len(label) > maxLabelLen:
			c.reject(fmt.Sprintf("WithLabel: the label has %d bytes, the maximum is %d", len(label), maxLabelLen))
		case strings.ContainsFunc(label, unicode.IsControl) || !utf8.ValidString(label):
			c.reject(fmt.Sprintf("WithLabel(%q): the label must be text without control characters", label))
		}
		c.label = label
	})
}

// WithLogger sets the logger for events that no caller gets as an error:
//
//   - a master does not vote (and why), or votes again. If that changes often, it is logged once a minute.
//   - there is no quorum, so nothing can be locked, or there is one again.
//   - a lease was lost.
//   - the number of masters is even, an address or the key prefix looks mistaken, or the restart guard cannot work.
//
// Names of locks are attributes. Holder ids and passwords are never logged. Nobody waits for the logger, except
// Shutdown for up to two seconds.
//
// Default, also for nil: what slog.Default() returns at that moment. For silence, pass slog.New(slog.DiscardHandler).
func WithLogger(l *slog.Logger) ClientOption {
	return clientOption(func(c *clientConfig) { c.logger = l })
}

// WithRestartGuard sets whether a master that may have forgotten its locks stops voting until they have ended. That is
// a master that has restarted, was flushed, or was a replica until now. Without the guard somebody else could get a
// lock that is held. Default: on if there are three masters or more. It is refused for a single master, as only the
// others know how long its locks last: see WithMaxTTL.
//
// When you start a new set of masters, all of them vote at once. Turn the guard off in tests that flush their masters.
//
// The guard is off for a master that denies INFO or reports no run_id. It is off for all masters if one of them is a
// cluster, or turns out to check hash slots, as many managed services do. The log says so. Behind a proxy that shards
// keys without checking slots, turn it off yourself.
func WithRestartGuard(on bool) ClientOption {
	return clientOption(func(c *clientConfig) { c.guarded = &on })
}

// WithMaxTTL bounds the quarantine of a restarted master; it does not limit any TTL. Default 1 min.
//
// A master that may have lost locks does not vote until those that last up to d have ended. The other masters know when
// that is; if too few of them do, it waits for d. A lock that lasts longer, by its TTL or [WithMinHold], is copied from
// the other masters instead, and blocks only its own name. It can be granted twice if no master that knows it replies
// at that time. The log warns of such locks, once.
func WithMaxTTL(d time.Duration) ClientOption {
	return clientOption(func(c *clientConfig) {
		c.rejectOutOfRange("WithMaxTTL", d)
		c.maxTTL = d
	})
}

// RetryPolicy says how Acquire tries again while somebody else holds the lock. Fields that are 0 have their default.
//
// Acquire tries earlier if the lock is released or its TTL ends. If others are ahead in line, it tries less often, up
// to MaxDelay.
type RetryPolicy struct {
	Attempts   int           // maximum number of attempts; 0: no limit
	Delay      time.Duration // time between two attempts; default 200 ms
	Jitter     time.Duration // the delay varies by up to ± this; default half of Delay, at most Delay
	Multiplier float64       // the delay is multiplied by this after every attempt; default 1
	MaxDelay   time.Duration // the delay does not grow beyond this; default 5 s, or Delay if that is longer
}

// problem says what is not acceptable, or returns "".
func (p RetryPolicy) problem() string {
	filled := p.withDefaults()
	switch {
	case p.Attempts < 0:
		return fmt.Sprintf("WithRetry: Attempts is %d, the minimum is 0 (no limit)", p.Attempts)
	case p.Delay != 0 && (p.Delay < time.Millisecond || p.Delay > MaxDuration):
		return fmt.Sprintf("WithRetry: Delay is %v, it must be between 1ms and %v (a number without a unit means nanoseconds)", p.Delay, MaxDuration)
	case p.Jitter < 0 || p.Jitter > filled.Delay:
		return fmt.Sprintf("WithRetry: Jitter is %v, it must be between 0 and Delay, which is %v", p.Jitter, filled.Delay)
	case math.IsNaN(p.Multiplier) || p.Multiplier != 0 && p.Multiplier < 1:
		return fmt.Sprintf("WithRetry: Multiplier is %v, the minimum is 1", p.Multiplier)
	case p.MaxDelay != 0 && (p.MaxDelay < filled.Delay || p.MaxDelay > MaxDuration):
		return fmt.Sprintf("WithRetry: MaxDelay is %v, it must be between Delay, which is %v, and %v", p.MaxDelay, filled.Delay, MaxDuration)
	}
	return ""
}

func (p RetryPolicy) withDefaults() RetryPolicy {
	if p.Delay == 0 {
		p.Delay = defaultRetryDelay
	}
	if p.Jitter == 0 {
		p.Jitter = p.Delay / 2
	}
	if p.Multiplier == 0 {
		p.Multiplier = 1
	}
	if p.MaxDelay == 0 {
		p.MaxDelay = max(defaultMaxDelay, p.Delay)
	}
	return p
}
