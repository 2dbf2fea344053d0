package pipeline

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/redquorum/locks/cmd/redlock/internal/acquire"
	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/durationflag"
	"github.com/redquorum/locks/cmd/redlock/internal/supervise"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/redlock"
)

const lockLong = `Acquire the mutex NAME, print a handle, and exit. The lock is held until redlock unlock
gets that handle, on any host, or until --for has passed.

Nothing renews the lock, and nothing stops a job when it expires, so --for must cover
queues and approvals. The masters need persistence (appendonly yes). If the job is one
command, use redlock run instead, but never for the same NAME inside this lock.

Always set --label: KILL can leave a lock without a handle, which you can then find
with redlock status. Recipes for GitHub Actions and GitLab:
https://github.com/redquorum/locks/blob/HEAD/docs/recipes.md#lock-across-a-pipeline

Exit codes:
  1      the handle could not be written, so the lock was released
  64     invalid command line, lock name or master URL
  69     no quorum, or the vote remained split
  75     the lock is held elsewhere (-E overrides this code)
  128+N  signal N interrupted the command, which leaves no lock`

// lockOptions are the flags and arguments of redlock lock.
type lockOptions struct {
	acquire.Options
	duration time.Duration
	json     bool
}

// lockJSON is the output of --json.
type lockJSON struct {
	Handle string `json:"handle"`
	Holder string `json:"holder"` // as in redlock status --json
	Token  int64  `json:"token"`
}

// LockCommand returns the subcommand lock.
func LockCommand() *cobra.Command {
	o := &lockOptions{}
	cmd := newCommand("lock --for DURATION [flags] NAME", "Acquire a lock for a later step to release", lockLong,
		func(cmd *cobra.Command, name string) error {
			if err := o.load(cmd, name); err != nil {
				return err
			}
			return o.run(cmd.Context(), cmd.OutOrStdout())
		})
	o.RegisterFlags(cmd)
	cmd.Flags().Var(durationflag.New(&o.duration, 0), "for", "time until the lock expires unless it is released (required)")
	cmd.Flags().BoolVar(&o.json, "json", false, "print the handle, the holder's ID and the fencing token as JSON")
	cli.DisableFileCompletion(cmd, "for")
	return cmd
}

// load completes and validates o.
func (o *lockOptions) load(cmd *cobra.Command, name string) error {
	switch {
	case !cmd.Flags().Changed("for"):
		return cli.UsageError("missing --for: give the longest time that the pipeline can take, as in --for 1h")
	case o.duration < time.Second || o.duration > redlock.MaxDuration:
		return cli.UsageError("--for %v must be 1s to %v", o.duration, redlock.MaxDuration)
	}
	o.Names = []string{name}
	if err := o.Load(cmd); err != nil {
		return err
	}
	o.Logger = cli.NewLockLogger(o.Stderr, o.Quiet)
	o.TTL = min(shortTTL(&o.Config), o.duration) // an extension cannot shorten it
	o.NodeTimeout = min(o.NodeTimeout, o.TTL/2)
	return nil
}

// run acquires the lock and prints its handle, or leaves no lock. The error carries the exit code.
func (o *lockOptions) run(ctx context.Context, out io.Writer) error {
	client, err := o.OpenClient(redlock.WithFair(o.Fair))
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()

	var lease *redlock.Lease
	h := &hold{mutex: client.Mutex(o.Names[0])}
	err = o.UntilSignal(ctx, supervise.CatchSignals(), func(ctx context.Context) (err error) {
		if lease, err = o.Acquire(ctx, client, o.locker, 0); err != nil {
			return err
		}
		h.id = node.PublicID(lease.Holder())
		if h.handle, err = o.detach(ctx, client, lease, h); err != nil {
			return &cli.ExitError{Code: cli.ExitNoQuorum, Err: err}
		}
		return nil
	})
	if err == nil {
		err = o.print(out, lockJSON{h.handle, h.id, int64(lease.Token())})
	}
	if err != nil && lease != nil {
		_ = lease.Release(ctx) // does nothing once the lease is detached or lost
		o.abandon(ctx, h)
	}
	return err
}

// abandon frees a lock whose handle nobody will get. It may last for all of --for, so a short outage is waited out.
func (o *lockOptions) abandon(ctx context.Context, h *hold) {
	for start := time.Now(); h.release(ctx) != nil; <-time.After(retryInterval) {
		if time.Since(start) > o.TTL {
			cli.PrintWarning(o.Stderr, "the lock may stay for %v: when the masters are back, run redlock release --holder %s -- %s",
				o.duration, h.id, cli.ShellQuote(o.Names[0]))
			return
		}
	}
}

func (o *lockOptions) locker(client *redlock.Client, opts ...redlock.Option) redlock.Locker {
	return client.Mutex(o.Names[0], opts...)
}

func (o *lockOptions) print(out io.Writer, result lockJSON) error {
	if o.json {
		return json.NewEncoder(out).Encode(result)
	}
	_, err := fmt.Fprintln(out, result.Handle)
	return err
}
