package dispatch_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/dispatch"
)

func TestLogger_WritesEnabledRecordsAsynchronously(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		unblock := make(chan struct{})
		l := dispatch.NewLogger(func() *slog.Logger {
			<-unblock
			return slog.New(slog.NewTextHandler(&out, nil))
		})
		l.Log(dispatch.Advice, slog.LevelDebug, "hidden")
		l.Log(dispatch.Advice, slog.LevelWarn, "shown", slog.Int("n", 1))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		l.Flush(ctx) // must give up on the blocked logger

		close(unblock)
		l.Flush(t.Context())
		if _, got, _ := strings.Cut(out.String(), " "); got != "level=WARN msg=shown n=1\n" {
			t.Errorf("logged %q, want only the warning", out.String())
		}
	})
}
