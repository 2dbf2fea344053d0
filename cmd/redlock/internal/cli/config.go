// Package cli has what the subcommands share: their settings, exit codes and output, and a survey of the masters.
package cli

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redquorum/locks/cmd/redlock/internal/durationflag"
	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/node/redisnode"
	"github.com/redquorum/locks/redlock"
)

// DefaultTTL is the TTL of redlock run and of the library, unless one is set.
const DefaultTTL = 10 * time.Second

// Config holds the masters and client settings that the subcommands have in common.
type Config struct {
	env.Settings
	Endpoints []env.Master // the parsed URLs, from Load
	Logger    *slog.Logger // receives the library's log; nil discards it
}

// RegisterFlags adds the flags of c to cmd.
func (c *Config) RegisterFlags(cmd *cobra.Command) {
	cmd.Long += environmentHelp
	flags := cmd.Flags()
	flags.StringArrayVar(&c.URLs, "node", nil,
		"`URL` or host:port of a master; repeat for each (default: $"+env.Nodes+")")
	flags.Var(durationflag.New(&c.NodeTimeout, 0), "node-timeout",
		"timeout for a master's reply (default: a tenth of the TTL, at most 500ms)")
	flags.StringVar(&c.Prefix, "key-prefix", "lock",
		"Redis key prefix, shared by all clients; \"\" for locks of other libraries")
	flags.StringVar(&c.CA, "tls-ca", "", "PEM `FILE` of trusted CA certificates (default: system roots)")
	flags.StringVar(&c.Cert, "tls-cert", "", "PEM `FILE` of the client certificate")
	flags.StringVar(&c.Key, "tls-key", "", "PEM `FILE` of the private key for --tls-cert")
	flags.Var(&c.RestartGuard, "restart-guard",
		"quarantine a restarted master until its locks expire (default: on with 3 or more masters)")
	DisableFileCompletion(cmd, "node", "restart-guard", "node-timeout", "key-prefix")
	c.MaxTTL = time.Minute // unless the flag or the variable is set
	c.Name = func(variable string) string {
		name := strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(variable, "REDLOCK_")), "_", "-")
		switch variable {
		case env.Nodes:
			name = "node"
		case env.NoKeyPrefix:
			name = "key-prefix"
		}
		if flag := flags.Lookup(name); flag != nil && (flag.Changed || strings.TrimSpace(os.Getenv(variable)) == "") {
			return "--" + name
		}
		return variable
	}
}

// RegisterMaxTTL adds --max-ttl to a subcommand that can start or end a quarantine. Call it after RegisterFlags.
func (c *Config) RegisterMaxTTL(cmd *cobra.Command) {
	cmd.Flags().Var(durationflag.New(&c.MaxTTL, c.MaxTTL), "max-ttl",
		"longest TTL that a quarantine waits out; use the same value in all clients")
	DisableFileCompletion(cmd, "max-ttl")
}

// Load fills in the settings that no flag has set from the environment, and validates the result.
func (c *Config) Load() error {
	err := c.Read()
	if err == nil {
		c.Endpoints, err = c.Masters()
	}
	switch {
	case err != nil:
		return UsageError("%w", err)
	case len(c.URLs) == 0:
		return UsageError("no masters: use --node for each of them, or set %s", env.Nodes)
	case c.NodeTimeout < 0 || c.NodeTimeout > 0 && c.NodeTimeout < redlock.MinDuration:
		return TooShortError(c.Name("REDLOCK_NODE_TIMEOUT"), c.NodeTimeout)
	case c.MaxTTL < redlock.MinDuration:
		return TooShortError(c.Name("REDLOCK_MAX_TTL"), c.MaxTTL)
	}
	return nil
}

// WantsRestartGuard reports whether the restart guard is requested, explicitly or by default.
func (c *Config) WantsRestartGuard() bool {
	return c.RestartGuard == env.On || c.RestartGuard == env.Auto && len(c.URLs) >= 3
}

// LagAllowance is how far a quarantine can exceed what WithMaxTTL implies, because of Sentinel's lag and slow rounds.
func (c *Config) LagAllowance() time.Duration { return 10*time.Second + c.NodeTimeout }

// LongestQuarantine returns how long a quarantine lasts at most, if all clients have these settings.
func (c *Config) LongestQuarantine() time.Duration { return 2*c.MaxTTL + c.LagAllowance() }

// OpenInspector opens a client without the restart guard, so that the masters never record a --max-ttl that differs
// from the services'. Unless the guard is explicitly off, the client still reports quarantines: see Survey.
// It stores no card, because its temporary locks endanger nobody.
func (c *Config) OpenInspector() (*redlock.Client, error) {
	inspector := *c
	if inspector.RestartGuard == env.Auto {
		inspector.RestartGuard = env.On
	}
	return inspector.OpenClient(redlock.WithRestartGuard(false), bridge.Redlock.WithRoster(false))
}

// OpenClient opens a client with the settings of c, and then opts.
func (c *Config) OpenClient(opts ...redlock.ClientOption) (*redlock.Client, error) {
	s := c.Settings
	if !c.WantsRestartGuard() {
		s.MaxTTL = 0 // otherwise Health would report quarantines that do not apply
	}
	logger := cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	client, err := bridge.Redlock.Open(&s, append(opts, redlock.WithLogger(logger))...)
	if err != nil {
		return nil, LockError(err, ExitNotAcquired)
	}
	return client, nil
}

// WithAuthAdvice appends advice to err if any master rejected the credentials or denied a permission.
func WithAuthAdvice(err error) error {
	var e *redlock.Error
	if !errors.As(err, &e) {
		return err
	}
	refused, denied := 0, false
	for _, v := range e.Votes {
		if f := redisnode.FaultOf(v.Err); f == redisnode.NoPermission || f == redisnode.BadCredentials {
			refused++
			denied = denied || f == redisnode.NoPermission
		}
	}
	if refused == 0 {
		return err
	}
	advice := "check user and password"
	if denied {
		advice += ", and what the user may do"
	}
	if os.Getenv(env.Password) == "" && strings.Contains(os.Getenv(env.Withheld), "password") {
		advice += "; the enclosing redlock run has removed " + env.Password + ": give it --keep-env"
	}
	return fmt.Errorf("%w; %s", err, advice)
}

// environmentHelp is appended to the help of every subcommand that connects to masters.
const environmentHelp = `

Client settings can also come from the environment: --key-prefix from
REDLOCK_KEY_PREFIX, --tls-ca from REDLOCK_TLS_CA, and so on. Flags take precedence.
REDLOCK_NODES lists the masters, separated by commas or white space. REDLOCK_USER
and REDLOCK_PASSWORD apply to masters whose URL has no password.
REDLOCK_NO_KEY_PREFIX=true stands for --key-prefix "".

Master addresses (for TLS, replace redis with rediss):
  host:port
  redis://[user:password@]host[:port][/db]    (or valkey://)
  unix:///path
  redis+sentinel://host:port[/db]?master_name=NAME[&addr=host:port]...
  redis+cluster://[user:password@]host:port[?addr=host:port]`
