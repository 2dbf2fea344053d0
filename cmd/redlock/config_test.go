package main

import (
	"strings"
	"testing"
)

const percentHint = "percent-encode special characters in the user and password"

func TestConfig_HidesPasswords(t *testing.T) {
	for url, cause := range map[string]string{
		"redis://user:secret@host:port":         "port is not a number",
		"redis://user:sec/secret@host":          percentHint,
		"redis://user:p@secret/secret@host":     percentHint,
		"http://user:secret@host":               "unknown scheme",
		"user:secret@host":                      "no scheme",
		"secret":                                "no scheme",
		"redis://host?password=secret":          "before the host",
		"redis://user:sec ret%secret@host":      percentHint,
		"redis://user:\x01secret@host":          percentHint,
		"redis://user:12#secret@host":           percentHint,
		"redis://host,redis://user:secret@host": "its own URL",
	} {
		code, stdout, stderr := runInProcess("run", "--node", "redis://127.0.0.1:1", "--node", url, "job", "--", "go")
		if code != exitUsage || strings.Contains(stdout+stderr, "secret") ||
			!strings.Contains(stderr, "master 2 of 2 has a malformed URL") ||
			!strings.Contains(stderr, cause) || strings.Contains(stderr, "commas") {
			t.Errorf("%s: exit code %d, stdout %q, stderr %q", url, code, stdout, stderr)
		}
	}
}

// A comma anywhere in a password splits the URL.
func TestConfig_RejectsCommaInPassword(t *testing.T) {
	for _, password := range []string{"sec,ret", "12,34", "12,", ",sec", "sec,@ret", "sec@,ret"} {
		t.Setenv(nodesVariable, "redis://a,redis://user:"+password+"@host")
		code, _, stderr := runInProcess("run", "job", "--", "go")
		if code != exitUsage ||
			!strings.Contains(stderr, percentHint+"; REDLOCK_NODES is split at commas, so write a comma in a password as %2C\n") {
			t.Errorf("%s: exit code %d, stderr %q", password, code, stderr)
		}
		for part := range strings.SplitSeq(password, ",") {
			if part != "" && strings.Contains(stderr, part) {
				t.Errorf("%s: stderr shows a part of it: %q", password, stderr)
			}
		}
	}
	t.Setenv(nodesVariable, "redis://a,redis://b:port")
	if _, _, stderr := runInProcess("run", "job", "--", "go"); strings.Contains(stderr, "commas") {
		t.Errorf("without such a comma: %q", stderr)
	}
}

func TestConfig_RejectsListInNodeFlag(t *testing.T) {
	code, _, stderr := runInProcess("run", "--node", "redis://a,redis://b", "job", "--", "go")
	if code != exitUsage || !strings.Contains(stderr, "give each master its own URL") {
		t.Errorf("exit code %d, stderr %q", code, stderr)
	}
}
