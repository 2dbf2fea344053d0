package cli

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/redquorum/locks/redlock"
)

// DisableFileCompletion keeps shells from suggesting file names as values of the given flags.
func DisableFileCompletion(cmd *cobra.Command, flags ...string) {
	for _, name := range flags {
		_ = cmd.RegisterFlagCompletionFunc(name, cobra.NoFileCompletions) // fails only for an undefined flag
	}
}

// NoArgs rejects positional arguments.
func NoArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return UsageError("%s takes no arguments, got %.80q", cmd.CommandPath(), args[0])
	}
	return nil
}

// TooShortError returns the usage error for a duration below the minimum.
func TooShortError(setting string, d time.Duration) error {
	return UsageError("%s %v is too short, the minimum is %v", setting, d, redlock.MinDuration)
}
