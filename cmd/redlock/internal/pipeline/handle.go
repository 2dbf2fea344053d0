package pipeline

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/internal/bridge"
)

// notHeld is the usual reason for exit code 124.
const notHeld = "the handle does not hold the lock: it has expired, was released, or was lost"

// handlePrefix begins the handles of every release.
const handlePrefix = "rl"

// handleOptions are the flags that redlock verify and redlock unlock share.
type handleOptions struct {
	cli.Config
	handle string
	quiet  bool
}

func (o *handleOptions) registerFlags(cmd *cobra.Command) {
	o.RegisterFlags(cmd)
	o.RegisterMaxTTL(cmd)
	o.TTL = cli.DefaultTTL
	cmd.Flags().StringVar(&o.handle, "handle", "", "the `HANDLE` from redlock lock or Lease.Detach (required)")
	cmd.Flags().BoolVarP(&o.quiet, "quiet", "q", false, "omit advice, and the message for exit code 124")
	cli.DisableFileCompletion(cmd, "handle")
}

// withHold checks that the handle is for the mutex of that name, and calls f with its hold.
func (o *handleOptions) withHold(cmd *cobra.Command, name string, f func(*hold) error) error {
	if strings.TrimSpace(o.handle) == "" {
		return cli.UsageError("--handle is missing or empty: pass the output of a successful redlock lock")
	}
	if err := o.Load(); err != nil {
		return err
	}
	o.Logger = cli.NewWarningLogger(cmd.ErrOrStderr(), true) // redlock lock has given the advice
	o.TTL = shortTTL(&o.Config)
	client, err := o.OpenClient()
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	h := &hold{mutex: client.Mutex(name), handle: o.handle}
	if h.id, err = bridge.Redlock.HolderOf(h.mutex, h.handle, cmd.Name()); err != nil {
		return o.rejectedError(err)
	}
	return f(h)
}

// rejectedError returns exit code 64 for a handle that the library has rejected with err.
func (o *handleOptions) rejectedError(err error) error {
	if !strings.HasPrefix(strings.TrimSpace(o.handle), handlePrefix) {
		return cli.UsageError("--handle is not a handle: pass the text that redlock lock has printed, "+
			"which begins with %q, not a file name, JSON or a masked value", handlePrefix)
	}
	return cli.UsageError("%w; pass the whole handle of one mutex, not of a group or a permit", err)
}

// lostError returns exit code 124.
func (o *handleOptions) lostError(name, reason string) error {
	if o.quiet {
		return &cli.ExitError{Code: cli.ExitLeaseLost}
	}
	return &cli.ExitError{Code: cli.ExitLeaseLost, Err: fmt.Errorf("%q: %s", name, reason)}
}
