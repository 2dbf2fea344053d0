// Command redlock runs commands under a distributed lock on independent Redis masters.
package main

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/redis/go-redis/v9/logging"
	"github.com/spf13/cobra"

	"github.com/redquorum/locks/cmd/redlock/internal/demo"
)

func main() {
	if runGuardian(os.Args[1:]) {
		return
	}
	logging.Disable() // go-redis would log failures that the returned errors already describe
	err := execute(os.Args[1:], os.Stdout, os.Stderr)
	raiseSignal(exitSignalOf(err))
	os.Exit(exitCode(err))
}

// execute runs the command line. Any error is both printed to stderr and returned.
func execute(args []string, stdout, stderr io.Writer) error {
	root := newRootCommand()
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error { return checkStrayWords(cmd, args) }
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := root.Execute()
	printError(stderr, err)
	return err
}

func newRootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "redlock",
		Short: "Distributed locks on independent Redis masters",
		Long: `redlock runs commands under distributed locks, held on a quorum of independent Redis
masters. It also inspects locks and checks the masters' configuration.`,
		Example: `  redlock run --node redis://10.0.0.1 --node redis://10.0.0.2 --node redis://10.0.0.3 \
    nightly-report -- /usr/local/bin/report --all

  source <(redlock completion bash)`,
		Args:          rejectUnknownCommand,
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		Version:       version(),
		SilenceErrors: true, // execute prints them
		SilenceUsage:  true,

		SuggestionsMinimumDistance: 2,
	}
	root.SetVersionTemplate("redlock {{.Version}}\n")
	root.SetFlagErrorFunc(flagError)
	root.AddCommand(newRunCommand(), newListCommand(), newStatusCommand(), newReleaseCommand(), newDoctorCommand(),
		demo.Command(), newVersionCommand())
	return root
}

// missingUnitPattern matches pflag's error for a duration without a unit.
var missingUnitPattern = regexp.MustCompile(
	`^invalid argument "([-+]?([0-9.]+))" for "(--[a-z-]+)" flag: time: missing unit`)

// flagError converts a flag parsing error to a usage error with a hint.
func flagError(cmd *cobra.Command, err error) error {
	if m := missingUnitPattern.FindStringSubmatch(err.Error()); m != nil {
		return usageError("%s: %s has no unit; write for example %ss", m[3], m[1], m[2])
	}
	hint := ""
	if cmd.Flags().NArg() > 1 && strings.HasPrefix(err.Error(), "unknown ") { // NAME CMD --flag
		hint = "if it belongs to the command to run, write -- before the command; "
	}
	return usageError("%v (%ssee %s --help)", err, hint, cmd.CommandPath())
}

// rejectUnknownCommand returns a usage error for an unknown subcommand, suggesting similar names.
func rejectUnknownCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	hint := "see redlock --help"
	if near := cmd.SuggestionsFor(args[0]); len(near) > 0 {
		hint = "did you mean " + strings.Join(near, " or ") + "?"
	}
	return usageError("unknown command %q (%s)", args[0], hint)
}

// disableFileCompletion keeps shells from suggesting file names as values of the given flags.
func disableFileCompletion(cmd *cobra.Command, flags ...string) {
	for _, name := range flags {
		_ = cmd.RegisterFlagCompletionFunc(name, cobra.NoFileCompletions) // fails only for an undefined flag
	}
}

// printError prints err on a single line, unless it is nil or its message is empty.
func printError(w io.Writer, err error) {
	if err == nil || err.Error() == "" {
		return
	}
	line := strings.TrimPrefix(err.Error(), "redlock: ") // library errors already have the prefix
	fmt.Fprintf(w, "redlock: %s\n", escape(strings.ReplaceAll(line, "\n", "; ")))
}
