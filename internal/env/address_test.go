package env

import (
	"slices"
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func readNodes(t *testing.T, list string) (*Settings, []Master, error) {
	t.Helper()
	t.Setenv(Nodes, list)
	s := new(Settings)
	if err := s.Read(); err != nil {
		t.Fatal(err)
	}
	masters, err := s.Masters()
	return s, masters, err
}

func TestMasters_AcceptsCommonSpellings(t *testing.T) {
	for list, want := range map[string]struct{ addresses, warning string }{
		"redis:7001":                                   {"redis:7001", ""},
		"redis://[::1]":                                {"[::1]:6379", ""},
		"redis:7001/2":                                 {"redis:7001", ""},
		"a:1 my_db:2\t[::1]:3\r\n d:4":                 {"a:1|my_db:2|[::1]:3|d:4", ""},
		"a:1 b:2, c:3 ,\nd:4":                          {"a:1|b:2|c:3|d:4", ""},
		"valkey://a VALKEYS://b:2":                     {"a:6379|b:2", ""},
		"unix:///my dir/s unix:///t":                   {"/my dir/s|/t", ""},
		"redis://a?client_name=my app":                 {"a:6379", ""},
		"redis+cluster://a:1?addr=b:2 redis://c":       {"a:1|b:2|c:6379", ""},
		"valkey+sentinel://a:1?master_name=m&addr=b:2": {"a:1/m|b:2/m", ""},
		"a:1,redis://:7001":                            {"a:1|localhost:7001", "the URL of master 2 has no host"},
		"redis://":                                     {"localhost:6379", "the URL of master 1 has no host"},
		"redis:db":                                     {"localhost:6379", "the URL of master 1 has no host"},
		"a:1, ,b:2":                                    {"a:1|b:2", "REDLOCK_NODES has an empty entry"},
		"a:1,":                                         {"a:1", "REDLOCK_NODES has an empty entry"},
	} {
		s, masters, err := readNodes(t, list)
		var addresses, warnings []string
		for _, m := range masters {
			addresses = append(addresses, m.Addresses()...)
		}
		for _, w := range s.Warnings(masters) {
			warnings = append(warnings, w.Problem)
		}
		if strings.Join(addresses, "|") != want.addresses || strings.Join(warnings, "|") != want.warning {
			t.Errorf("%q: got %q, %q, %v; want %q", list, addresses, warnings, err, want)
		}
	}
}

func TestMasters_NamesCauseWithoutPassword(t *testing.T) {
	for list, want := range map[string]string{
		"secret":                                "no scheme",
		":secret@a:1":                           "no scheme",
		"$REDIS_URL":                            "not expanded",
		"http://:secret@a":                      "unknown scheme",
		"redis://:secret@a:port":                "port is not a number",
		"redis://:secret@a b":                   "white space",
		"redis://:secret@a|b":                   "host name is invalid",
		"redis://:secret@fe80::a":               "brackets",
		"redis://:secret@a/locks":               "database number",
		"redis://:secret@a/0#x":                 "percent-encode #",
		"redis://a;redis://:secret@b":           "its own URL",
		"unix://secret":                         "path is missing",
		"redis://:secret@a?ssl=true":            "rediss://",
		"redis://a?password=secret":             "before the host",
		"redis://a?db=1&secret=1":               "parameter 2 ",
		"redis://a?dial_timeout=secret":         "dial_timeout has an invalid value",
		"redis://a?master_name=m":               "redis+sentinel://",
		"redis://a?addr=b:1":                    "redis+cluster://",
		"redis://:1?secret@a":                   "percent-encode special",
		"redis://:my secret@a":                  "percent-encode special",
		"redis://:1?secret,x@a":                 "%2C",
		"redis://:1,secret:2,x@a":               "%2C",
		"a:1,password=secret,ssl=True":          ".NET",
		"redis+cluster://a:1,b:2":               "addr=host:port",
		"redis+cluster://u:1/secret@a":          "percent-encode special",
		"redis+cluster://a/1":                   "only database 0",
		"redis+cluster://":                      "host is missing",
		"redis+sentinel://:secret@a:1":          "master_name=NAME",
		"redis+sentinel://a?master_name=m":      "26379",
		"redis+sentinel://a:1?route_randomly=1": "remove the parameter route_randomly",
	} {
		_, _, err := readNodes(t, list)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %v, want %q and no password", list, err, want)
		}
	}
}

func TestMasters_CompletesEveryTopology(t *testing.T) {
	ca, _ := redistest.Certificate(t)
	t.Setenv(tlsCA, ca)
	t.Setenv(Password, "shared")
	_, m, err := readNodes(t, "valkeys://a rediss+cluster://b rediss+sentinel://:own@c:1?master_name=m")
	if err != nil {
		t.Fatal(err)
	}
	server, cluster, sentinel := m[0].Server, m[1].Cluster, m[2].Sentinel
	got := []string{server.Password, cluster.Password, sentinel.Password, sentinel.SentinelPassword}
	if want := []string{"shared", "shared", "shared", "own"}; !slices.Equal(got, want) {
		t.Errorf("passwords: got %q, want %q", got, want)
	}
	if server.TLSConfig.RootCAs == nil || cluster.TLSConfig.RootCAs == nil || sentinel.TLSConfig.RootCAs == nil {
		t.Error("a master lacks the certificate authority")
	}
}
