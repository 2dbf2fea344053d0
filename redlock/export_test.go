package redlock

import "time"

// WithFailoverLag sets up the restart guard as it is behind Sentinel.
func WithFailoverLag(lag time.Duration) ClientOption {
	return clientOption(func(c *clientConfig) { c.failoverLag = lag })
}
