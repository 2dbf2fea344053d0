package quorum

import "github.com/redquorum/locks/internal/node"

// retryIfStale runs an operation, and repeats it once if its failure may not be an outage: a firewall drops idle
// connections without notice, a master that was down may be back, and one that has lost its scripts needs them again.
// If the caller gives up during the repetition, the first result stands, as it names the cause.
func (e *Engine) retryIfStale(run func() Result) Result {
	res := run()
	if e.reconnect(res) {
		if again := run(); again.Decision != Interrupted {
			return again
		}
	}
	return res
}

// reconnect reports whether res is an outage in which some calls may have failed on stale connections. If so, the next
// calls to these nodes use fresh ones.
func (e *Engine) reconnect(res Result) (stale bool) {
	if res.Decision == Interrupted || !res.tally.unreachable() {
		return false
	}
	for i := range res.calls {
		if n, ok := e.nodes[i].(node.Reconnector); ok && res.calls[i].MayRetry() {
			n.Reconnect()
			stale = true
		}
	}
	return stale
}
