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
