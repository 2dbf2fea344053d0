//go:build !linux

package supervise

// otherSessions finds nothing. On Windows no process can leave the job, and elsewhere redlock adopts no orphans.
type otherSessions struct{}

func (*otherSessions) track() {}

func (*otherSessions) survivor() int { return 0 }
