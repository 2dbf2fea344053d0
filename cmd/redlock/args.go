package main

import (
	"cmp"
	"time"

	"github.com/spf13/cobra"

	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/redlock"
)

// parseArgs completes o from the arguments and the environment, and validates it.
func (o *runOptions) parseArgs(cmd *cobra.Command, args []string) error {
	dash := cmd.ArgsLenAtDash()
	switch {
	case dash == 0 || len(args) == 0:
		return usageError("missing NAME: write the lock's name before --, as in redlock run NAME -- CMD")
	case dash < 0:
		return usageError("missing --: write it between the lock's name and the command, as in redlock run NAME -- CMD")
	case len(args) == dash:
		return usageError("missing CMD: write the command after --, as in redlock run NAME -- CMD")
	}
	o.names, o.argv, o.stderr = args[:dash], args[dash:], cmd.ErrOrStderr()
	if err := o.checkKind(cmd.Flags().Changed("permits")); err != nil {
		return err
	}
	waitForever := !cmd.Flags().Changed("wait")
	if err := o.load(); err != nil {
		return err
	}
	if err := o.checkNames(); err != nil {
		return usageError("%w", err)
	}
	switch {
	case o.TTL < redlock.MinDuration:
		return tooShortError(o.Name("REDLOCK_TTL"), o.TTL)
	case o.wait < 0 || o.wait > 0 && o.wait < redlock.MinDuration:
		return usageError("--wait %v is too short: write 0 (do not wait) or at least %v", o.wait, redlock.MinDuration)
	case o.maxHold < 0 || o.maxHold > 0 && o.maxHold < redlock.MinDuration:
		return tooShortError("--max-hold", o.maxHold)
	case o.minHold < 0 || o.minHold > 0 && o.minHold < redlock.MinDuration:
		return tooShortError("--min-hold", o.minHold)
	case o.maxHold > 0 && o.minHold > o.maxHold:
		return usageError("--min-hold %v is longer than --max-hold %v", o.minHold, o.maxHold)
	case o.releaseOnFailure && o.minHold == 0:
		return usageError("--release-on-failure does nothing without --min-hold: leave it out")
	case o.killAfter < 0:
		return usageError("--kill-after %v is negative", o.killAfter)
	case o.conflictCode < 0 || o.conflictCode > 255:
		return usageError("--conflict-exit-code %d must be 0 to 255", o.conflictCode)
	case waitForever:
		o.wait = -1
	}
	return nil
}

// checkNames rejects a key prefix or name with a control character, and warns about one that looks mistyped. The other
// subcommands accept any, so that they can inspect and release every lock of the library.
func (o *runOptions) checkNames() error {
	check := func(source, text string) error {
		err := env.CheckArgument(source, text)
		if warning := env.ArgumentWarning(source, text); warning != "" && err == nil && !o.quiet {
			printWarning(o.stderr, "%s", warning)
		}
		return err
	}
	err := check("--key-prefix", o.Prefix)
	for _, name := range o.names {
		err = cmp.Or(err, check("the name", name))
	}
	return err
}

func tooShortError(setting string, d time.Duration) error {
	return usageError("%s %v is too short, the minimum is %v", setting, d, redlock.MinDuration)
}
