package acquire

import (
	"cmp"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/durationflag"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/redlock"
)

// Options are the flags and arguments of a subcommand that acquires a lock.
type Options struct {
	cli.Config
	Names  []string
	Fair   bool
	Quiet  bool      // suppresses contention messages and advice
	Stderr io.Writer // from Load

	wait         time.Duration // negative: no limit
	conflictCode int           // exit code if the lock is held elsewhere
}

// RegisterFlags adds the flags of o to cmd.
func (o *Options) RegisterFlags(cmd *cobra.Command) {
	o.Config.RegisterFlags(cmd)
	o.RegisterMaxTTL(cmd)
	o.TTL, o.conflictCode = cli.DefaultTTL, cli.ExitNotAcquired
	f := cmd.Flags()
	f.Var(durationflag.New(&o.wait, 0), "wait",
		"timeout for acquiring the lock; 0 waits only for a quarantine, not for other holders (default: no limit)")
	f.BoolVar(&o.Fair, "fair", false, "acquire the lock in FIFO order")
	f.BoolVarP(&o.Quiet, "quiet", "q", false,
		"omit contention messages and advice; print only errors and warnings of a real risk")
	f.StringVar(&o.Label, "label", "", "holder name shown to other clients (default: host and PID)")
	f.VarP((*cli.Decimal)(&o.conflictCode), "conflict-exit-code", "E", "exit `CODE` if the lock is held elsewhere")
	cli.DisableFileCompletion(cmd, "wait", "conflict-exit-code", "label")
}

// Load completes o from the environment, and validates it. Names must be set.
func (o *Options) Load(cmd *cobra.Command) error {
	o.Stderr = cmd.ErrOrStderr()
	if err := o.Config.Load(); err != nil {
		return err
	}
	if err := o.checkNames(); err != nil {
		return cli.UsageError("%w", err)
	}
	switch {
	case o.TTL < redlock.MinDuration:
		return cli.TooShortError(o.Name("REDLOCK_TTL"), o.TTL)
	case o.wait < 0 || o.wait > 0 && o.wait < redlock.MinDuration:
		return cli.UsageError("--wait %v is too short: write 0 (do not wait) or at least %v", o.wait, redlock.MinDuration)
	case o.conflictCode < 0 || o.conflictCode > 255:
		return cli.UsageError("--conflict-exit-code %d must be 0 to 255", o.conflictCode)
	case !cmd.Flags().Changed("wait"):
		o.wait = -1
	}
	return nil
}

// checkNames rejects a key prefix or name with a control character, and warns about one that looks mistyped. The other
// subcommands accept any, so that they can inspect and release every lock of the library.
func (o *Options) checkNames() error {
	check := func(source, text string) error {
		err := env.CheckArgument(source, text)
		if warning := env.ArgumentWarning(source, text); warning != "" && err == nil && !o.Quiet {
			cli.PrintWarning(o.Stderr, "%s", warning)
		}
		return err
	}
	err := check("--key-prefix", o.Prefix)
	for _, name := range o.Names {
		err = cmp.Or(err, check("the name", name))
	}
	return err
}
