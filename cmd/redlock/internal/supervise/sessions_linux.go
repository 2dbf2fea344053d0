package supervise

import (
	"maps"
	"os"
	"slices"
	"time"
)

// otherSessions finds the command's processes that have left redlock's session. A job under su -c looks just like a
// daemon that was started with setsid in order to survive, so they are reported but never signaled.
type otherSessions struct {
	earlier []int // sessions that predate the command
}

// track must be called before the command starts.
func (s *otherSessions) track() {
	s.earlier = slices.Compact(slices.Sorted(maps.Values(sessionsByPID())))
}

// survivor returns the ID of such a process, or 0. Call it after cleanUp, when redlock has adopted them.
func (s *otherSessions) survivor() int {
	if os.Getpid() == 1 || s.find() == 0 { // all processes of a container die with PID 1
		return 0
	}
	<-time.After(leftoverPollInterval) // it may be exiting
	return s.find()
}

func (s *otherSessions) find() int {
	for pid, session := range sessionsByPID() {
		if slices.Contains(s.earlier, session) {
			continue
		}
		p, err := readProcStat(pid)
		isChild := err == nil && p.parent == os.Getpid()
		if isChild && !p.isZombie && !environContains(pid, helperMark) {
			return pid
		}
	}
	return 0
}
