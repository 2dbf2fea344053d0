package redlock

import (
	"cmp"

	"github.com/redquorum/locks/internal/env"
)

// OpenEnv is [Open] with settings from the environment. REDLOCK_NODES has the masters' addresses, separated by commas
// or white space. All other variables are optional: docs/operations.md lists them. The command redlock reads the same
// variables. opts win over the environment.
//
// White space around a value is removed, and an empty value counts as none. So for keys without a prefix, use
// WithKeyPrefix("").
//
// The error matches ErrInvalid if a variable is not acceptable, and in the cases of Open. It names the variable, and
// never shows a password.
func OpenEnv(opts ...ClientOption) (*Client, error) {
	s := env.Settings{Prefix: defaultPrefix}
	if err := s.Read(); err != nil {
		return nil, invalidError("open", "", "%v", err)
	}
	if len(s.URLs) == 0 {
		return nil, invalidError("open", "", "no masters: set %s to their URLs, separated by commas", env.Nodes)
	}
	return openSettings(&s, opts...)
}

// openSettings applies s, and then opts.
func openSettings(s *env.Settings, opts ...ClientOption) (*Client, error) {
	said := []ClientOption{
		WithKeyPrefix(s.Prefix), WithLabel(cmp.Or(s.Label, defaultLabel())), WithTTL(s.TTL), WithMaxTTL(s.MaxTTL), WithNodeTimeout(s.NodeTimeout),
	}
	if s.RestartGuard != env.Auto {
		said = append(said, WithRestartGuard(s.RestartGuard == env.On))
	}
	return open(s, append(said, opts...))
}
