package inspect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/internal/node"
)

const listLong = `List the locks that have holders or waiters, with the columns of redlock status.
A group appears as one mutex for each of its names.

PATTERN applies to the whole name, without the key prefix: * matches any text, ? one
character, and [a-z] one character of a set; \ escapes the next character. Quote it,
so that the shell does not expand it.

Every string key under the key prefix counts as a mutex. With --key-prefix "" on a
shared database, give a PATTERN that matches only locks.

Listing scans all keys of every master in small steps, and needs the ACL permission
+scan. Without a quorum, the list may be incomplete and the exit code is 69.
An empty list is not an error.`

const listExample = `  redlock list
  redlock list 'order:*'
  redlock list --json | jq '.[] | select(.waiting > 0) | .name'`

// listOptions are the flags and arguments of redlock list.
type listOptions struct {
	cli.Config
	asJSON  bool
	pattern string
}

// ListCommand returns the subcommand list.
func ListCommand() *cobra.Command {
	o := &listOptions{}
	cmd := &cobra.Command{
		Use:                   "list [flags] [PATTERN]",
		Short:                 "List the locks that are in use",
		Long:                  listLong,
		Example:               listExample,
		DisableFlagsInUseLine: true,
		ValidArgsFunction:     cobra.NoFileCompletions,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return cli.UsageError("want at most one PATTERN, got %d: quote it, so that the shell does not expand it", len(args))
			}
			o.pattern = cmd.Flags().Arg(0)
			return o.Load()
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			o.Logger = cli.NewWarningLogger(cmd.ErrOrStderr(), true)
			return o.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	o.RegisterFlags(cmd)
	cmd.Flags().BoolVar(&o.asJSON, "json", false, "print JSON, including each master's reply")
	return cmd
}

func (o *listOptions) run(ctx context.Context, stdout, stderr io.Writer) error {
	client, err := o.OpenInspector()
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	found, err := client.List(ctx, o.pattern)
	err = cli.LockError(err, cli.ExitNotAcquired)
	if len(found) == 0 {
		if err != nil {
			return err // an empty table would suggest that nothing is held
		}
		cli.PrintError(stderr, keyHint(o.Prefix, o.pattern))
	}
	locks := make([]lockStatus, len(found))
	for i := range found {
		locks[i] = lockStatus{kind: string(found[i].Kind), Status: &found[i].Status}
	}
	if err != nil {
		markUnknown(locks)
	}
	return errors.Join(writeLocks(stdout, locks, o.asJSON, o.Prefix), err)
}

// listHint returns a pointer to redlock list if the name of a free lock looks like a key or a pattern, otherwise nil.
func listHint(command, prefix, name string) error {
	if hint := keyHint(prefix, name); hint != nil {
		return hint
	}
	if strings.ContainsAny(name, "*?[") {
		return fmt.Errorf("hint: %s takes exact names; for a pattern, try %s", command, listCommand(name))
	}
	return nil
}

// keyHint returns a pointer to redlock list if name looks like a Redis key, otherwise nil.
func keyHint(prefix, name string) error {
	if node.LooksDerived(name) {
		return fmt.Errorf("hint: %q looks like a Redis key; for the names of locks, try redlock list", name)
	}
	if rest, ok := strings.CutPrefix(name, prefix+":"); ok && prefix != "" {
		return fmt.Errorf("hint: names do not include the key prefix %q; try %s", prefix, listCommand(rest))
	}
	return nil
}

// listCommand returns the shell command that lists the locks that match pattern.
func listCommand(pattern string) string {
	if strings.HasPrefix(pattern, "-") {
		return "redlock list -- " + cli.ShellQuote(pattern)
	}
	return "redlock list " + cli.ShellQuote(pattern)
}
