package main

import (
	"context"
	"errors"

	"github.com/redis/rueidis"

	"github.com/redquorum/locks/redlock"
)

// This file has the contestants that use a library as its users commonly do, beyond a bare acquire and release.

// A doer is a peer that acquires and releases a lock in one call.
type doer interface {
	do(ctx context.Context, name string) error
}

// doPeer is redlock.Do with a function that returns at once.
type doPeer struct {
	redlockPeer
	newLock namedLockFactory
}

type namedLockFactory func(c *redlock.Client, name string) redlock.Locker

func namedMutex(c *redlock.Client, name string) redlock.Locker { return c.Mutex(name) }

func openDo(newLock namedLockFactory) func(addrs []string) (peer, error) {
	return func(addrs []string) (peer, error) {
		p, err := newRedlockPeer(addrs)
		return doPeer{p, newLock}, err
	}
}

func (p doPeer) do(ctx context.Context, name string) error {
	return redlock.Do(ctx, p.newLock(p.client, name), func(context.Context) error { return nil })
}

// nestedPeer is a doPeer whose callers all run under one outer lock, as the workers of a leader do.
type nestedPeer struct{ doPeer }

func openNestedDo(addrs []string) (peer, error) {
	p, err := newRedlockPeer(addrs)
	return nestedPeer{doPeer{p, namedMutex}}, err
}

// underOuterLock calls fn under the outer lock of p, if it has one.
func underOuterLock(ctx context.Context, p peer, fn func(context.Context) error) error {
	if nested, ok := p.(nestedPeer); ok {
		return redlock.Do(ctx, nested.client.Mutex("leader"), fn)
	}
	return fn(ctx)
}

// tokenPeer is redsync over rueidis, followed by an INCR on the first master for a fencing token.
type tokenPeer struct {
	peer
	counters rueidis.Client
}

func openRedsyncWithToken(addrs []string) (peer, error) {
	counters, err := rueidis.NewClient(tunedRueidis(addrs[0]))
	if err != nil {
		return nil, err
	}
	p, err := openRedsyncOverRueidis(addrs)
	return tokenPeer{p, counters}, err
}

func (p tokenPeer) acquire(ctx context.Context, name string) (lock, error) {
	l, err := p.peer.acquire(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := p.counters.Do(ctx, p.counters.B().Incr().Key("{"+name+"}:token").Build()).Error(); err != nil {
		return nil, errors.Join(err, l.Release(ctx))
	}
	return l, nil
}

func (p tokenPeer) close() error {
	p.counters.Close()
	return p.peer.close()
}
