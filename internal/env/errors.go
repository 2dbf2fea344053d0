package env

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// Errors from net/url and go-redis quote their input, which may contain a password. The functions in this file diagnose
// a malformed address without quoting it.

var (
	errUserinfo   = errors.New("percent-encode special characters in the user and password")
	errEscape     = errors.New("percent-encode #, % and control characters in the path and parameters")
	errSeeds      = errors.New("name further Sentinels or cluster nodes with addr=host:port parameters, not in a list")
	errMasterName = errors.New("a Sentinel URL is redis+sentinel://host:port[/db]?master_name=NAME[&addr=host:port]")

	dotNetPattern   = regexp.MustCompile(`(?i),\s*(password|user|ssl|abortConnect|defaultDatabase)=`)
	topologyPattern = regexp.MustCompile(`(?i)^\w+\+(sentinel|cluster)://`)
)

// listError returns the cause if address i is malformed because of how the list was written, or nil.
func (s *Settings) listError(i int) error {
	if dotNetPattern.MatchString(strings.Join(s.URLs, ",")) {
		return errors.New("it is a .NET connection string: write redis://:password@host:port, or rediss:// for TLS")
	}
	if !s.urlsFromEnv || !slices.ContainsFunc(s.URLs[:i+1], hasScheme) {
		return nil
	}
	for _, rest := range s.URLs[i:] {
		if !hasScheme(rest) && strings.Contains(rest, "@") {
			return fmt.Errorf("%w; %s is split at commas, so write a comma in a password as %%2C", errUserinfo, Nodes)
		}
	}
	return nil
}

// isStraySeed reports whether address i continues a URL such as redis+cluster://a:1,b:2. As a master of its own, b:2
// would give that cluster a second vote.
func (s *Settings) isStraySeed(i int) bool {
	return s.urlsFromEnv && i > 0 && topologyPattern.MatchString(s.URLs[i-1]) && hostPortPattern.MatchString(s.URLs[i])
}

func hasScheme(address string) bool { return strings.Contains(address, "://") }

// syntaxError returns what is wrong with a rejected address before its path, or nil.
func syntaxError(address string) error {
	scheme, rest, _ := strings.Cut(strings.ToLower(address), "://")
	list, _ := splitList(address)
	switch {
	case len(list) == 0:
		return errors.New("it is empty")
	case isQuoted(address):
		return errors.New("remove the quotes around the URL")
	case address != strings.TrimSpace(address):
		return errors.New("remove the white space around it")
	case hasScheme(rest), len(list) > 1 && hostPortPattern.MatchString(list[0]):
		return errors.New("it is a list: give each master its own URL")
	case strings.HasPrefix(address, "$"), strings.HasPrefix(rest, "${"):
		return errors.New("it contains a variable that was not expanded")
	case !hasScheme(address):
		return errors.New("it has no scheme: write host:port, redis://[user:password@]host[:port][/db] or unix:///path")
	case scheme != "unix" && !schemePattern.MatchString(scheme):
		return errors.New("unknown scheme: use redis, rediss (TLS), valkey, valkeys, redis+sentinel, redis+cluster or unix")
	}
	return authorityError(rest)
}

// authorityError returns what is wrong with the user, password, host or port at the start of rest, or nil.
func authorityError(rest string) error {
	if at := strings.LastIndex(rest, "@"); at >= 0 {
		if u, err := url.Parse("//" + rest[:at] + "@host"); err != nil || u.Host != "host" {
			return errUserinfo
		}
		rest = rest[at+1:]
	}
	host := rest[:strings.IndexAny(rest+"/", "/?#")]
	switch _, err := url.Parse("//" + host); {
	case strings.Contains(host, ","):
		return fmt.Errorf("give each master its own URL; %w", errSeeds)
	case err == nil:
		return nil
	case strings.ContainsFunc(host, unicode.IsSpace):
		return errors.New("the host contains white space")
	case strings.Count(host, ":") > 1 && !strings.HasPrefix(host, "["):
		return errors.New("the host has several colons: put an IPv6 address in brackets")
	case strings.Contains(err.Error(), "invalid port"):
		return errors.New("the port is not a number")
	default:
		return errors.New("the host name is invalid")
	}
}

// componentError finds the path or parameter for which parse rejects u, by trying one at a time.
func componentError(u url.URL, parse func(string) (Master, error)) error {
	params := strings.Split(u.RawQuery, "&")
	rejects := func(query string) bool {
		u.RawQuery = query
		_, err := parse(u.String())
		return err != nil
	}
	if rejects("") {
		if u.Scheme == "unix" {
			return errors.New("the socket's path is missing: write unix:///path")
		}
		return errors.New("the path must be a database number, as in /0")
	}
	i := max(0, slices.IndexFunc(params, rejects))
	switch name, _, _ := strings.Cut(strings.ToLower(params[i]), "="); {
	case strings.HasPrefix(name, "ssl"), strings.HasPrefix(name, "tls"):
		return fmt.Errorf("TLS is not set by parameters: use rediss://, and %s for a private certificate authority", tlsCA)
	case name == "password", name == "username", name == "user":
		return errors.New("the user and password go before the host: write redis://user:password@host")
	case name == "master_name":
		return errMasterName
	case name == "addr":
		return errors.New("the parameter addr takes host:port, and needs redis+sentinel:// or redis+cluster://")
	case rejects(name + "="):
		return fmt.Errorf("parameter %d after the ? is unknown for this scheme", i+1)
	default:
		return fmt.Errorf("the parameter %s has an invalid value", name)
	}
}
