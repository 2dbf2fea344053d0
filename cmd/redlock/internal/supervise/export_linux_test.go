package supervise

import (
	"os"
	"time"
)

// BroadcastWindowVariable overrides broadcastWindow when the test binary runs as redlock.
const BroadcastWindowVariable = "TEST_BROADCAST_WINDOW"

func init() {
	if d, err := time.ParseDuration(os.Getenv(BroadcastWindowVariable)); err == nil {
		broadcastWindow = d
	}
}

// KillSession kills the processes of a session that the test has started.
func KillSession(session int) {
	for _, p := range sessionProcesses(session) {
		sendSignal(p.pid, os.Kill)
	}
}
