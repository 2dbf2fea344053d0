package main

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	redsyncrueidis "github.com/go-redsync/redsync/v4/redis/rueidis"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidiscompat"
	"github.com/redis/rueidis/rueidislock"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/redlock"
)

// lockTTL is how long a lock lives on the masters. It is redlock's default, and redsync gets the same.
const lockTTL = 10 * time.Second

// A peer is a lock library that is connected to some masters. Many goroutines use it at the same time.
type peer interface {
	acquire(ctx context.Context, name string) (lock, error)
	close() error
}

// A lock is what a peer returns. It is an interface, as a closure would add an allocation that is not the library's.
type lock interface {
	Release(ctx context.Context) error
}

// A contestant is a peer that can be opened, and what we need to know to measure it.
type contestant struct {
	name string
	// sends are the commands that its clients send for a lock. They differ, as the masters also count the commands
	// inside scripts: a SET may be either.
	sends  []string
	open   func(addrs []string) (peer, error)
	single bool // it works with one master only

	extraFrames int // added to serviceFrames
}

// ours is this module's library.
const ours = "redlock"

// oursGuarded is the same with the restart guard, which is off by default on one master. Only it batches there.
const oursGuarded = "redlock, guarded"

// oursDo is the same through redlock.Do.
const oursDo = "redlock, Do"

// redsyncIncr is the only peer that has a fencing token.
const redsyncIncr = "redsync+INCR"

// reference is the one that we compare with where there is only one.
const reference = "redsync v4.18"

// contestants take turns in this order.
var contestants = []contestant{
	{name: ours, sends: []string{"evalsha", "eval"}, open: openRedlock()},
	{name: reference, sends: []string{"set", "evalsha", "eval"}, open: openRedsync},
	{name: "redsync+rueidis", sends: []string{"set", "evalsha", "eval"}, open: openRedsyncOverRueidis},
	{name: "redislock v0.9", sends: []string{"evalsha", "eval"}, open: openRedislock, single: true},
	{name: "rueidislock v1.0", sends: []string{"evalsha", "eval"}, open: openRueidislock, single: true},
	{name: oursGuarded, sends: []string{"evalsha", "eval"}, open: openGuarded(), single: true},
	{name: oursDo, sends: []string{"evalsha", "eval"}, open: openDo(namedMutex)},
	{name: "redlock, nested Do", sends: []string{"evalsha", "eval"}, open: openNestedDo},
	{name: "rueidis's defaults", sends: []string{"set", "evalsha", "eval"}, open: openRedsyncOverDefaultRueidis},
	{name: redsyncIncr, sends: []string{"set", "incr", "evalsha", "eval"}, open: openRedsyncWithToken},
}

// on returns the contestants that work with this many masters.
func on(masters int) []contestant {
	return slices.DeleteFunc(slices.Clone(contestants), func(c contestant) bool { return c.single && masters > 1 })
}

// redlockPeer is this module's library with its default options.
type redlockPeer struct{ client *redlock.Client }

func openRedlock(opts ...redlock.ClientOption) func(addrs []string) (peer, error) {
	return func(addrs []string) (peer, error) { return newRedlockPeer(addrs, opts...) }
}

// openGuarded opens redlock with the restart guard on one master.
func openGuarded(opts ...redlock.ClientOption) func(addrs []string) (peer, error) {
	return func(addrs []string) (peer, error) {
		if err := skipQuarantine(addrs[0]); err != nil {
			return nil, err
		}
		return newRedlockPeer(addrs, append(slices.Clone(opts), redlock.WithRestartGuard(true))...)
	}
}

// skipQuarantine writes the restart record that a lone master has after its first quarantine, which takes WithMaxTTL.
// A short WithMaxTTL would be no substitute: locks that outlast it take a slower path.
func skipQuarantine(addr string) error {
	ctx, admin := context.Background(), redis.NewClient(&redis.Options{Addr: addr, ReadTimeout: time.Minute})
	info, err := admin.InfoMap(ctx, "server").Result()
	if err == nil {
		err = admin.Set(ctx, node.RecordKey("lock"), info["Server"]["run_id"], 0).Err()
	}
	return errors.Join(err, admin.Close())
}

func newRedlockPeer(addrs []string, opts ...redlock.ClientOption) (redlockPeer, error) {
	urls := make([]string, len(addrs))
	for i, addr := range addrs {
		urls[i] = "redis://" + addr
	}
	client, err := redlock.Open(urls, opts...)
	return redlockPeer{client}, err
}

func (p redlockPeer) acquire(ctx context.Context, name string) (lock, error) {
	lease, err := p.client.Mutex(name).Acquire(ctx)
	if err != nil {
		return nil, err // and not a lock that holds a nil lease
	}
	return lease, nil
}

func (p redlockPeer) close() error { return p.client.Close() }

// redsyncPeer is redsync with its default options, over one client for each master.
type redsyncPeer struct {
	sync     *redsync.Redsync
	closeAll func() error
	options  []redsync.Option
}

var redsyncDefaults = []redsync.Option{redsync.WithExpiry(lockTTL)}

func openRedsync(addrs []string) (peer, error) {
	clients, pools := make([]*redis.Client, len(addrs)), make([]redsyncredis.Pool, len(addrs))
	for i, addr := range addrs {
		clients[i] = redis.NewClient(&redis.Options{Addr: addr})
		pools[i] = goredis.NewPool(clients[i])
	}
	return redsyncPeer{redsync.New(pools...), func() error {
		var errs []error
		for _, c := range clients {
			errs = append(errs, c.Close())
		}
		return errors.Join(errs...)
	}, redsyncDefaults}, nil
}

// openRedsyncOverRueidis uses rueidis, which sends all commands that wait as one pipeline.
func openRedsyncOverRueidis(addrs []string) (peer, error) {
	return openRedsyncWithOptions(addrs, tunedRueidis)
}

// tunedRueidis selects one connection, whose longer pipelines are usually faster.
func tunedRueidis(addr string) rueidis.ClientOption {
	return rueidis.ClientOption{InitAddress: []string{addr}, PipelineMultiplex: -1, DisableCache: true, ForceSingleClient: true}
}

func openRedsyncOverDefaultRueidis(addrs []string) (peer, error) {
	return openRedsyncWithOptions(addrs, func(addr string) rueidis.ClientOption {
		return rueidis.ClientOption{InitAddress: []string{addr}}
	})
}

func openRedsyncWithOptions(addrs []string, options func(addr string) rueidis.ClientOption) (peer, error) {
	clients, pools := make([]rueidis.Client, len(addrs)), make([]redsyncredis.Pool, len(addrs))
	for i, addr := range addrs {
		var err error
		if clients[i], err = rueidis.NewClient(options(addr)); err != nil {
			return nil, err // this ends the program
		}
		pools[i] = redsyncrueidis.NewPool(rueidiscompat.NewAdapter(clients[i]))
	}
	return redsyncPeer{redsync.New(pools...), func() error {
		for _, c := range clients {
			c.Close()
		}
		return nil
	}, redsyncDefaults}, nil
}

// openTunedRedsync polls every 5 ms and never gives up, which suits locks that are held briefly.
func openTunedRedsync(addrs []string) (peer, error) {
	opened, err := openRedsyncOverRueidis(addrs)
	p, _ := opened.(redsyncPeer)
	p.options = append(slices.Clone(p.options), redsync.WithRetryDelay(5*time.Millisecond), redsync.WithTries(math.MaxInt))
	return p, err
}

func (p redsyncPeer) acquire(ctx context.Context, name string) (lock, error) {
	mutex := p.sync.NewMutex(name, p.options...)
	if err := mutex.LockContext(ctx); err != nil {
		return nil, err
	}
	return redsyncLock{mutex}, nil
}

func (p redsyncPeer) close() error { return p.closeAll() }

// redsyncLock is one pointer, so it becomes a lock without an allocation.
type redsyncLock struct{ mutex *redsync.Mutex }

func (l redsyncLock) Release(ctx context.Context) error {
	switch released, err := l.mutex.UnlockContext(ctx); {
	case err != nil:
		return err
	case !released:
		return errors.New("the lock was lost before its release")
	}
	return nil
}

// redislockPeer is redislock over a go-redis client with default options.
type redislockPeer struct {
	client *redis.Client
	locker *redislock.Client
}

func openRedislock(addrs []string) (peer, error) {
	client := redis.NewClient(&redis.Options{Addr: addrs[0]})
	return redislockPeer{client, redislock.New(client)}, nil
}

func (p redislockPeer) acquire(ctx context.Context, name string) (lock, error) {
	l, err := p.locker.Obtain(ctx, name, lockTTL, nil)
	if err != nil {
		return nil, err // and not a lock that holds nil
	}
	return l, nil
}

func (p redislockPeer) close() error { return p.client.Close() }

// rueidislockPeer is rueidislock with one key for each lock.
type rueidislockPeer struct{ locker rueidislock.Locker }

func openRueidislock(addrs []string) (peer, error) {
	locker, err := rueidislock.NewLocker(rueidislock.LockerOption{
		ClientOption: rueidis.ClientOption{InitAddress: addrs}, KeyValidity: lockTTL, KeyMajority: 1, NoLoopTracking: true,
		TryNextAfter: time.Second, // after a reply that misses the default of 20 ms, it waits for a release that never comes
	})
	return rueidislockPeer{locker}, err
}

func (p rueidislockPeer) acquire(ctx context.Context, name string) (lock, error) {
	_, release, err := p.locker.WithContext(ctx, name)
	return rueidisLock(release), err
}

func (p rueidislockPeer) close() error {
	p.locker.Close()
	return nil
}

// rueidisLock gives the lock back, and waits for that. It cannot fail.
type rueidisLock context.CancelFunc

func (l rueidisLock) Release(context.Context) error {
	l()
	return nil
}
