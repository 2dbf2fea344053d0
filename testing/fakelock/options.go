package fakelock

import "github.com/redquorum/locks/redlock"

// An Option configures [New].
type Option func(c *config)

type config struct {
	nodes     int
	leakCheck bool
	client    []redlock.ClientOption
}

// WithNodes sets the number of masters, which must be at least 1. The default is 3.
func WithNodes(n int) Option { return func(c *config) { c.nodes = n } }

// WithClientOptions adds client options, typically those that production code passes to [redlock.New] or
// [redlock.Open]. The restart guard and logging are off unless enabled here. With the guard, the masters vote
// from the start. One that is restarted or wiped is quarantined when the client next calls it.
func WithClientOptions(opts ...redlock.ClientOption) Option {
	return func(c *config) { c.client = append(c.client, opts...) }
}

// WithLeakCheck sets whether the test fails if a lease is still held one second after the test ends. The check is on by
// default, and is skipped if the test has already failed.
func WithLeakCheck(on bool) Option { return func(c *config) { c.leakCheck = on } }
