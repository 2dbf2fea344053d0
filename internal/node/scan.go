package node

import "context"

// Scanner is a [Node] that can enumerate its keys.
type Scanner interface {
	// Scan returns the keys that contain substring and that keep accepts, in no order and possibly more than once. It
	// finds every such key that exists throughout the scan. On failure it returns the keys found so far.
	//
	// Calls passed to [Node.Put] never queue behind a scan. keep may be called concurrently.
	Scan(ctx context.Context, substring string, keep func(key string) bool) ([]string, error)
}
