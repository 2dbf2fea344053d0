package env

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// Errors from net/url and go-redis quote their input, which may contain a password. This file names the faulty part of
// an address without quoting it.

// validForms follows every error about a malformed address.
const validForms = "write each master as host:port, redis://[user:password@]host[:port][/db], unix:///path, " +
	"redis+sentinel://host:port[/db]?master_name=NAME[&addr=host:port] or redis+cluster://host:port[?addr=host:port], " +
	"with rediss:// for TLS"

var (
	errUserinfo = errors.New("percent-encode special characters in the user and password")
	errList     = errors.New("it is a list: give each master its own URL, " +
		"and name further Sentinels or cluster nodes with addr=host:port parameters")

	ipv6Pattern  = regexp.MustCompile(`\[[[:xdigit:].]*:[[:xdigit:].]*:[[:xdigit:]:.]*(%[^\]]+)?\]`)
	strayPattern = regexp.MustCompile(`[^\pL\pN\pM_.:/+-]`) // a character that no scheme, host, port or database has
)

// syntaxError returns what is wrong with a rejected address, apart from the meaning of its path and parameters, or nil.
func syntaxError(address string) error {
	scheme, rest, hasScheme := strings.Cut(address, "://")
	if !hasScheme {
		scheme, rest = "", address
	}
	at := strings.LastIndex(rest, "@")
	location, query, _ := strings.Cut(ipv6Pattern.ReplaceAllString(rest[at+1:], "host"), "?")
	host, _, _ := strings.Cut(location, "/")
	_, port, _ := strings.Cut(host, ":")
	u, userErr := url.Parse("//" + rest[:at+1] + "host")
	_, queryErr := url.ParseQuery(query)
	switch stray := strayPattern.FindString(scheme + location); {
	case stray == "," || isList(address):
		return errList
	case stray != "":
		return fmt.Errorf("it contains the character %+q", stray)
	case !hasScheme:
		return errors.New("it is neither host:port nor a URL")
	case !strings.EqualFold(scheme, "unix") && !schemePattern.MatchString(strings.ToLower(scheme)):
		return errors.New("it has an unknown scheme")
	case userErr != nil || u.Host != "host":
		return errUserinfo
	case strings.Trim(port, "0123456789") != "":
		return errors.New("the port is not a number, or an IPv6 address lacks its brackets")
	case queryErr != nil || strings.Contains(query, "#"):
		return errors.New("percent-encode #, ; and % in the parameters")
	}
	return nil
}

// isList reports whether address consists of several well-formed addresses.
func isList(address string) bool {
	parts, _ := splitList(address)
	return len(parts) > 1 && !slices.ContainsFunc(parts, func(part string) bool { return !IsAddress(part) })
}

// componentError finds the path or parameter for which parseURL rejects u, by trying one at a time.
func componentError(topology string, u url.URL) error {
	params := strings.Split(u.RawQuery, "&")
	i := slices.IndexFunc(append([]string{""}, params...), func(query string) bool {
		u.RawQuery = query
		_, err := parseURL(topology, &u)
		return err != nil
	})
	if i <= 0 {
		return errors.New("the path is neither a database number nor a socket")
	}
	return fmt.Errorf("parameter %d after the ? is unknown for this scheme, or has an invalid value", i)
}
