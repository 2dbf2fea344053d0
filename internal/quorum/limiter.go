package quorum

import "context"

// maxInflight bounds the operations in flight of each kind: acquires, releases, heartbeats and dequeues. More would
// only fill the send queues and make healthy nodes appear unresponsive.
const maxInflight = 512

// limiter bounds the number of operations in flight. Each successful enter must be paired with a leave.
type limiter struct {
	slots  chan struct{}
	closed <-chan struct{}
}

func newLimiter(closed <-chan struct{}) limiter {
	return limiter{make(chan struct{}, maxInflight), closed}
}

// enter waits for a free slot. It returns false if ctx is done or the limiter is closed first.
func (l limiter) enter(ctx context.Context) bool {
	select {
	case l.slots <- struct{}{}:
		return true
	case <-l.closed:
	case <-ctx.Done():
	}
	return false
}

func (l limiter) leave() { <-l.slots }
