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
type doPeer struct{ redlockPeer }

func openDo(addrs []string) (peer, error) {
	p, err := newRedlockPeer(addrs)
	return doPeer{p}, err
}

func (p doPeer) do(ctx context.Context, name string) error {
	return redlock.Do(ctx, p.client.Mutex(name), func(context.Context) error { return nil })
}

// tokenPeer is redsync over rueidis, followed by an INCR on the first master for a fencing token.
type tokenPeer struct {
	peer
	counters rueidis.Client
}

func openRedsyncWithToken(addrs []string) (peer, error) {
	counters, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: addrs[:1]})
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
