package main

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/spf13/cobra"

	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/redlock"
)

// nodesVariable has the masters' URLs if there is no --node.
const nodesVariable = env.Nodes

// fleet has the masters that a command uses, and the settings that all their users must share.
type fleet struct {
	env.Settings
	masters []env.Master
}

func (f *fleet) register(cmd *cobra.Command) {
	cmd.Long += environmentHelp
	flags := cmd.Flags()
	flags.StringArrayVar(&f.URLs, "node", nil, "`URL` of a master, or its host:port; repeat it for each master (default: $"+nodesVariable+", separated by commas or white space)")
	flags.DurationVar(&f.NodeTimeout, "node-timeout", 0, "how long a master may take to answer (default: a tenth of the TTL, at most 500ms)")
	flags.StringVar(&f.Prefix, "key-prefix", "lock", "prefix of the locks' keys, the same as in your services; \"\" for locks of other libraries")
	flags.StringVar(&f.CA, "tls-ca", "", "`FILE` with the certificates to trust (default: the system's)")
	flags.StringVar(&f.Cert, "tls-cert", "", "`FILE` with the client's certificate")
	flags.StringVar(&f.Key, "tls-key", "", "`FILE` with the key of --tls-cert")
	flags.Var(&f.RestartGuard, "restart-guard", "keep a restarted master from voting until its locks have ended (default: on with 3 masters or more)")
	for _, name := range []string{"node", "restart-guard", "node-timeout", "key-prefix"} {
		_ = cmd.RegisterFlagCompletionFunc(name, cobra.NoFileCompletions) // fails only for a flag that is not there
	}
	f.MaxTTL = time.Minute // unless the flag or the variable is set
	f.Name = func(variable string) string {
		name := strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(variable, "REDLOCK_")), "_", "-")
		if variable == nodesVariable {
			name = "node"
		}
		if flag := flags.Lookup(name); flag != nil && (flag.Changed || strings.TrimSpace(os.Getenv(variable)) == "") {
			return "--" + name
		}
		return variable
	}
}

// find reads the settings without a flag from the environment, and refuses what is not acceptable.
func (f *fleet) find() error {
	err := f.Read()
	if err == nil {
		f.masters, err = f.Masters()
	}
	switch {
	case err != nil:
		return usageError("%w", err)
	case len(f.URLs) == 0:
		return usageError("no masters: use --node for each of them, or set %s", nodesVariable)
	case f.NodeTimeout < 0 || f.NodeTimeout > 0 && f.NodeTimeout < redlock.MinDuration:
		return tooShort(f.Name("REDLOCK_NODE_TIMEOUT"), f.NodeTimeout)
	case f.MaxTTL < redlock.MinDuration:
		return tooShort(f.Name("REDLOCK_MAX_TTL"), f.MaxTTL)
	case f.RestartGuard == env.On && len(f.URLs) == 1:
		return usageError("%s is on, but the restart guard needs more than one master", f.Name(env.RestartGuard))
	}
	return nil
}

// wantsGuard reports whether these settings ask for the restart guard.
func (f *fleet) wantsGuard() bool {
	return f.RestartGuard == env.On || f.RestartGuard == env.Auto && len(f.URLs) >= 3
}

// look opens a client that changes nothing on the masters. It has no restart guard, as the masters must not hear of a
// --max-ttl that differs from that of the services. It still sees which masters would vote for redlock run.
func (f *fleet) look() (*redlock.Client, error) {
	return f.open(redlock.WithRestartGuard(false))
}

func (f *fleet) open(opts ...redlock.ClientOption) (*redlock.Client, error) {
	s := f.Settings
	if !f.wantsGuard() {
		s.MaxTTL = 0 // otherwise Health would report quarantines that do not apply
	}
	client, err := redlock.OpenWith(&s, append(opts, redlock.WithLogger(slog.New(slog.DiscardHandler)))...) // the command prints its errors itself
	if err != nil {
		return nil, lockError(err, exitNotAcquired)
	}
	return client, nil
}

// evenWarning returns a warning if the number of masters is even, otherwise nil.
func evenWarning(n int) error {
	if n%2 != 0 {
		return nil
	}
	return fmt.Errorf("warning: of %d masters %d may fail, the same as of %d: use 3 or 5", n, (n-1)/2, n-1)
}

// withAdvice adds what to do if masters refuse the user, the password or a command.
func withAdvice(err error) error {
	var e *redlock.Error
	if !errors.As(err, &e) {
		return err
	}
	refused, denied := 0, false
	for _, v := range e.Votes {
		if denies := redis.HasErrorPrefix(v.Err, "NOPERM"); denies || unknownUser(v.Err) {
			refused++
			denied = denied || denies
		}
	}
	if refused == 0 {
		return err
	}
	advice := "check user and password"
	if denied {
		advice += ", and what the user may do"
	}

	return fmt.Errorf("%w; %s", err, advice)
}

// unknownUser reports whether a master wants another user or password.
func unknownUser(err error) bool {
	return slices.ContainsFunc([]string{"NOAUTH", "WRONGPASS"}, func(code string) bool { return redis.HasErrorPrefix(err, code) })
}
