package run

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/redlock"
)

// parseArgs completes o from the arguments and the environment, and validates it.
func (o *options) parseArgs(cmd *cobra.Command, args []string) error {
	dash := cmd.ArgsLenAtDash()
	switch {
	case dash == 0 || len(args) == 0:
		return cli.UsageError("missing NAME: write the lock's name before --, as in redlock run NAME -- CMD")
	case dash < 0:
		return cli.UsageError("missing --: write it between the lock's name and the command, as in redlock run NAME -- CMD")
	case len(args) == dash:
		return cli.UsageError("missing CMD: write the command after --, as in redlock run NAME -- CMD")
	}
	o.names, o.argv, o.stderr = args[:dash], args[dash:], cmd.ErrOrStderr()
	if err := o.checkKind(cmd.Flags().Changed("permits")); err != nil {
		return err
	}
	waitForever := !cmd.Flags().Changed("wait")
	if err := o.Load(); err != nil {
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
	case o.maxHold < 0 || o.maxHold > 0 && o.maxHold < redlock.MinDuration:
		return cli.TooShortError("--max-hold", o.maxHold)
	case o.minHold < 0 || o.minHold > 0 && o.minHold < redlock.MinDuration:
		return cli.TooShortError("--min-hold", o.minHold)
	case o.maxHold > 0 && o.minHold > o.maxHold:
		return cli.UsageError("--min-hold %v is longer than --max-hold %v", o.minHold, o.maxHold)
	case o.releaseOnFailure && o.minHold == 0:
		return cli.UsageError("--release-on-failure does nothing without --min-hold: leave it out")
	case o.killAfter < 0:
		return cli.UsageError("--kill-after %v is negative", o.killAfter)
	case o.conflictCode < 0 || o.conflictCode > 255:
		return cli.UsageError("--conflict-exit-code %d must be 0 to 255", o.conflictCode)
	case waitForever:
		o.wait = -1
	}
	return nil
}

// checkNames rejects a key prefix or name with a control character, and warns about one that looks mistyped. The other
// subcommands accept any, so that they can inspect and release every lock of the library.
func (o *options) checkNames() error {
	check := func(source, text string) error {
		err := env.CheckArgument(source, text)
		if warning := env.ArgumentWarning(source, text); warning != "" && err == nil && !o.quiet {
			cli.PrintWarning(o.stderr, "%s", warning)
		}
		return err
	}
	err := check("--key-prefix", o.Prefix)
	for _, name := range o.names {
		err = cmp.Or(err, check("the name", name))
	}
	return err
}

// commandError attaches the shell's exit code to a failure to find or start the command. It adds a hint if argv looks
// like a shell command line, which similar tools accept.
func commandError(argv []string, err error) error {
	switch line := argv[0]; {
	case len(argv) > 1 || !strings.ContainsAny(line, " \t\n"):
	case cli.Escape(line) == line:
		err = fmt.Errorf("%w; to run a whole line, use a shell: -- sh -c %s", err, cli.ShellQuote(line))
	default: // no quoting on one line works in every shell
		err = fmt.Errorf("%w; to run a script, insert sh and -c before it", err)
	}
	code := cli.ExitCannotExecute
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		code = cli.ExitNotFound
	}
	return &cli.ExitError{Code: code, Err: err}
}
