package quorum

import "github.com/redquorum/locks/internal/node"

// Reconnect reports whether a round that found no quorum deserves one more attempt, because some of its calls may have
// failed on stale connections. If so, the next calls to these nodes use fresh ones.
func (e *Engine) Reconnect(res Result) (retry bool) {
	if res.Interrupted || !res.Unreachable() {
		return false
	}
	for i := range res.calls {
		if n, ok := e.nodes[i].(node.Reconnector); ok && res.calls[i].MayBeStale() {
			n.Reconnect()
			retry = true
		}
	}
	return retry
}
