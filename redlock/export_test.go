package redlock

import "time"

// WithFailoverLag sets up the restart guard as it is behind Sentinel.
func WithFailoverLag(lag time.Duration) ClientOption {
	return clientOption(func(c *clientConfig) { c.failoverLag = lag })
}

// IsChangingObservers reports whether a call that adds or detaches an observer is in progress.
func IsChangingObservers(c *Client) bool {
	if !c.observers.keepMu.TryRLock() {
		return true
	}
	c.observers.keepMu.RUnlock()
	return false
}
