package env

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"github.com/redis/go-redis/v9"
)

var (
	hostPortPattern = regexp.MustCompile(`^([\w.-]*|\[[[:xdigit:]:.]+\]):\d+(/\d*)?(\?[^@]*)?$`)
	schemePattern   = regexp.MustCompile(`^(?:redis|valkey)(s?)(?:\+(sentinel|cluster))?$`)
	nextWordPattern = regexp.MustCompile(`\s+\S+`)
)

// splitList splits a list of addresses at commas and white space, and reports whether it has an empty entry. White
// space separates only before another address, as the path of a socket may contain it.
func splitList(list string) (addresses []string, hasEmpty bool) {
	list = nextWordPattern.ReplaceAllStringFunc(list, func(spaced string) string {
		word, _, _ := strings.Cut(strings.TrimSpace(spaced), ",")
		if strings.Contains(word, "://") || hostPortPattern.MatchString(word) {
			return "\n" + strings.TrimSpace(spaced)
		}
		return spaced
	})
	for entry := range strings.SplitSeq(list, ",") {
		hasEmpty = hasEmpty || strings.TrimSpace(entry) == ""
		for line := range strings.Lines(entry) {
			if line = strings.TrimSpace(line); line != "" {
				addresses = append(addresses, line)
			}
		}
	}
	return addresses, hasEmpty
}

// parseAddress parses host:port or a URL. Its error quotes no part of address: if that is malformed, any part may
// belong to the password.
func parseAddress(address string) (Master, error) {
	if hostPortPattern.MatchString(address) {
		address = "redis://" + address
	}
	u, err := url.Parse(address)
	if err != nil || strings.Contains(address, "#") { // a fragment would cut a password short
		return Master{}, cmp.Or(syntaxError(address), errEscape)
	}
	if strings.HasSuffix(u.Host, "]") {
		u.Host += ":" // go-redis 9.19 doubles the brackets of an IPv6 address without a port
	}
	parse := parseServer
	if match := schemePattern.FindStringSubmatch(u.Scheme); match != nil {
		u.Scheme = "redis" + match[1]
		switch match[2] {
		case "sentinel":
			parse = parseSentinel
		case "cluster":
			parse = parseCluster
		}
	}
	m, err := parse(u.String())
	if err != nil {
		return Master{}, cmp.Or(syntaxError(address), componentError(*u, parse))
	}
	m.lacksHost = u.Scheme != "unix" && u.Hostname() == ""
	if m.Server == nil {
		return m, checkTopology(m, u)
	}
	return m, nil
}

func parseServer(address string) (Master, error) {
	opt, err := redis.ParseURL(address)
	return Master{Server: opt}, err
}

func parseSentinel(address string) (Master, error) {
	opt, err := redis.ParseFailoverURL(address)
	return Master{Sentinel: opt}, err
}

func parseCluster(address string) (Master, error) {
	opt, err := redis.ParseClusterURL(address)
	return Master{Cluster: opt}, err
}

// checkTopology rejects Sentinel and cluster URLs that go-redis accepts, but that do not lead to the intended master.
func checkTopology(m Master, u *url.URL) error {
	for _, name := range []string{"replica_only", "read_only", "route_by_latency", "route_randomly"} {
		if value := u.Query().Get(name); value == "true" || value == "1" {
			return fmt.Errorf("locks cannot use replicas: remove the parameter %s", name)
		}
	}
	switch db := strings.Trim(u.Path, "/"); {
	case m.lacksHost:
		return errors.New("the host is missing")
	case strings.Contains(u.Host, ","):
		return errSeeds
	case strings.Contains(db, "@"):
		return errUserinfo
	case m.Cluster != nil && db != "" && db != "0":
		return errors.New("a cluster has only database 0: remove the path")
	case m.Sentinel != nil && m.Sentinel.MasterName == "":
		return errMasterName
	case m.Sentinel != nil && u.Port() == "":
		return errors.New("the Sentinel's port is missing; it is usually 26379")
	}
	return nil
}
