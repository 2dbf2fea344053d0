// Package env reads the settings that services and the command redlock get from the environment. Both use the same
// code, so they mean the same lock.
package env

import (
	"fmt"
	"os"
	"strings"
	"time"
)

// Settings are what the environment can set. A zero value means that it is not set.
type Settings struct {
	URLs           []string // of the masters
	User, Password string   // for masters whose URL has no password
	CA, Cert, Key  string   // certificate files, for masters with TLS
	Prefix         string
	Label          string
	TTL            time.Duration
	MaxTTL         time.Duration
	NodeTimeout    time.Duration
	RestartGuard   Switch

	Name        func(variable string) string // returns the flag that is used instead of a variable, or the variable itself; nil: there are no flags
	urlsFromEnv bool                         // the URLs come from the variable
	hasEmptyURL bool                         // the variable has an empty entry
}

// The variables that others need to know by name.
const (
	Nodes        = "REDLOCK_NODES"
	Password     = "REDLOCK_PASSWORD"
	RestartGuard = "REDLOCK_RESTART_GUARD"
	tlsCA        = "REDLOCK_TLS_CA"
	tlsCert      = "REDLOCK_TLS_CERT"
	tlsKey       = "REDLOCK_TLS_KEY"
)

type variable struct {
	name  string
	field any
}

func (s *Settings) variables() []variable {
	return []variable{
		{Nodes, &s.URLs},
		{"REDLOCK_USER", &s.User},
		{Password, &s.Password},
		{tlsCA, &s.CA},
		{tlsCert, &s.Cert},
		{tlsKey, &s.Key},
		{"REDLOCK_KEY_PREFIX", &s.Prefix},
		{"REDLOCK_LABEL", &s.Label},
		{"REDLOCK_TTL", &s.TTL},
		{"REDLOCK_MAX_TTL", &s.MaxTTL},
		{"REDLOCK_NODE_TIMEOUT", &s.NodeTimeout},
		{RestartGuard, &s.RestartGuard},
	}
}

// Read takes the settings from the environment, unless a flag has set them. It removes white space around a value, as
// files and secrets end with a line feed. An empty value counts as none. Read fails for a value that cannot be right.
func (s *Settings) Read() error {
	for _, v := range s.variables() {
		text := strings.TrimSpace(os.Getenv(v.name))
		switch {
		case text == "" || s.sourceName(v.name) != v.name:
			continue
		case isQuoted(text):
			return fmt.Errorf("%s stands in quotes: remove them (docker run --env-file does not)", v.name)
		}
		switch field := v.field.(type) {
		case *string:
			*field = text
		case *time.Duration:
			d, err := time.ParseDuration(text)
			if err != nil || d <= 0 {
				return fmt.Errorf("%s is %q: set it to a duration above 0, such as 10s", v.name, text)
			}
			*field = d
		case *[]string:
			s.urlsFromEnv = true
			*field, s.hasEmptyURL = splitList(text)
		case *Switch:
			if err := field.Set(text); err != nil {
				return fmt.Errorf("%s is %q: %w", v.name, text, err)
			}
		}
	}
	return nil
}

// sourceName returns what a person has to change: a variable, or the flag that is used instead.
func (s *Settings) sourceName(variable string) string {
	if s.Name == nil {
		return variable
	}
	return s.Name(variable)
}

func isQuoted(text string) bool {
	return text != "" && strings.ContainsAny(text[:1], `"'`) && strings.HasSuffix(text, text[:1])
}
