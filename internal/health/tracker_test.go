package health_test

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/health"
	"github.com/redquorum/locks/internal/node"
)

func TestTracker_Reports(t *testing.T) {
	type reply struct {
		master int
		vote   node.Vote
	}
	up, down := node.Vote{Verdict: node.Granted}, node.Unanswered(errors.New("connection refused"))
	quarantined := node.Vote{Reason: node.Quarantined, Err: errors.New("restarted")}
	tests := []struct {
		name    string
		replies []reply
		want    string // events and log levels, in order
	}{
		{"full queue is ignored", []reply{{0, node.Unanswered(node.ErrQueueFull)}}, ""},
		{"bad name is ignored", []reply{{0, node.Vote{Err: errors.New("WRONGTYPE"), Permanent: true, BadName: true}}}, ""},
		{"streak is reported once", []reply{{0, down}, {0, down}, {0, up}}, "a=false WARN a=true INFO"},
		{"flapping is not logged", []reply{{0, down}, {0, up}, {0, down}}, "a=false WARN a=true INFO a=false"},
		{
			"quarantine costs the quorum",
			[]reply{{1, quarantined}, {0, down}, {1, up}},
			"WARN a=false WARN quorum=false ERROR INFO quorum=true INFO",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var reports []string
			tracker := health.New(health.Config{
				Nodes:       []string{"a", "b", "c"},
				MaxTTL:      time.Minute,
				GuardActive: func() bool { return true },
				Closed:      func() bool { return false },
				Log:         func(level slog.Level, _ string, _ ...slog.Attr) { reports = append(reports, level.String()) },
				OnNode:      func(c health.Change) { reports = append(reports, fmt.Sprint(c.Node, "=", c.Up)) },
				OnQuorum:    func(up bool) { reports = append(reports, fmt.Sprint("quorum=", up)) },
			})
			for _, r := range tt.replies {
				tracker.Observe(r.master, node.Acquire, r.vote)
			}
			if got := strings.Join(reports, " "); got != tt.want {
				t.Errorf("reported %q, want %q", got, tt.want)
			}
		})
	}
}
