package fakelock

import "github.com/redquorum/locks/redlock"

// Option is a setting of New.
type Option func(c *config)

type config struct {
	nodes     int
	leakCheck bool
	client    []redlock.ClientOption
}

// WithNodes sets the number of masters. Default 3.
func WithNodes(n int) Option { return func(c *config) { c.nodes = n } }

// WithClientOptions sets options of the client. Pass the same as your program passes to redlock.New or redlock.Open.
// Unless you set them here, the restart guard is off and nothing is logged.
func WithClientOptions(opts ...redlock.ClientOption) Option {
	return func(c *config) { c.client = append(c.client, opts...) }
}

// WithLeakCheck sets whether a test fails if a lease is still held a second after its end. Default: it does, unless the
// test has already failed.
func WithLeakCheck(on bool) Option { return func(c *config) { c.leakCheck = on } }
