package doctor

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/internal/env"
)

func TestPollVoting(t *testing.T) {
	type poll struct {
		leftover string
		err      error
	}
	quarantined := errors.New("in 5s")
	for name, tt := range map[string]struct {
		polls []poll // after the last, the check lasts until the timeout
		want  string
	}{
		"a lock that is being released": {[]poll{{leftover: "a"}, {leftover: "b"}, {}}, ""},
		"a leftover":                    {[]poll{{leftover: "a"}, {leftover: "a"}, {}}, "restart or add none"},
		"a quarantine that ends":        {[]poll{{err: quarantined}, {}}, ""},
		"a quarantine that lasts":       {[]poll{{err: quarantined}}, "after 1m0s: in 5s"},
		"no reply":                      {nil, "after 1m0s: interrupted"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := &options{wait: time.Minute}
				ctx, cancel := context.WithTimeout(t.Context(), o.wait)
				defer cancel()
				err := o.pollVoting(ctx, io.Discard, newProgress(io.Discard), func() (leftovers []leftover, err error) {
					if len(tt.polls) == 0 {
						<-ctx.Done()
						return nil, errors.New("interrupted")
					}
					p := tt.polls[0]
					if tt.polls = tt.polls[1:]; p.leftover != "" {
						leftovers = []leftover{{name: p.leftover}}
					}
					return leftovers, p.err
				})
				if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
					t.Errorf("got %v, want %q", err, tt.want)
				}
			})
		})
	}
}

func TestPollVoting_ShowsProgressOnTerminal(t *testing.T) {
	for width, want := range map[int]string{
		0:  "The master votes.\n",
		30: "Waiting for a vote from a: in\r" + strings.Repeat(" ", 29) + "\rThe master votes.\n",
	} {
		synctest.Test(t, func(t *testing.T) {
			var screen strings.Builder
			o := &options{Config: cli.Config{Endpoints: make([]env.Master, 1)}}
			results := []error{errors.New("a: in 5s"), nil}
			err := o.pollVoting(t.Context(), &screen, &progress{terminal: &screen, width: width}, func() (_ []leftover, err error) {
				err, results = results[0], results[1:]
				return nil, err
			})
			if err != nil || screen.String() != want {
				t.Errorf("width %d: %q, %v", width, screen.String(), err)
			}
		})
	}
}
