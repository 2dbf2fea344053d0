package supervise

import (
	"os"
	"time"
)

// These variables override broadcastWindow, killTimeout and signalLag when the test binary runs as redlock.
const (
	BroadcastWindowVariable = "TEST_BROADCAST_WINDOW"
	KillTimeoutVariable     = "TEST_KILL_TIMEOUT"
	SignalLagVariable       = "TEST_SIGNAL_LAG"
)

func init() {
	if d, err := time.ParseDuration(os.Getenv(BroadcastWindowVariable)); err == nil {
		broadcastWindow = d
	}
	if d, err := time.ParseDuration(os.Getenv(KillTimeoutVariable)); err == nil {
		killTimeout = d
	}
	if d, err := time.ParseDuration(os.Getenv(SignalLagVariable)); err == nil {
		signalLag = d
	}
}

// KillSession kills the processes of a session that the test has started.
func KillSession(session int) {
	for _, p := range sessionProcesses(session) {
		sendSignal(p.pid, os.Kill)
	}
}
