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
		"user:secret@host":                      "nor a URL",
		"secret":                                "nor a URL",
		"redis://host?password=secret":          "parameter 1 ",
		"redis://user:sec ret%secret@host":      percentHint,
		"redis://user:\x01secret@host":          percentHint,
		"redis://user:12#secret@host":           percentHint,
		"redis://host,redis://user:secret@host": "it is a list",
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
		if code != exitUsage || !strings.Contains(stderr, "write a comma in a password as %2C\n") {
			t.Errorf("%s: exit code %d, stderr %q", password, code, stderr)
		}
		for part := range strings.SplitSeq(password, ",") {
			if part != "" && strings.Contains(stderr, part) {
				t.Errorf("%s: stderr shows a part of it: %q", password, stderr)
			}
		}
	}
}

func TestConfig_RejectsListInNodeFlag(t *testing.T) {
	for _, list := range []string{
		"redis://a,redis://b", "a,b,c", "a:1,b:2", "a:1 b:2", "redis://:secret@a,redis://:secret@b", "redis://a/1,redis://b/1",
	} {
		code, _, stderr := runInProcess("run", "--node", list, "job", "--", "go")
		if code != exitUsage || !strings.Contains(stderr, "it is a list") || strings.Contains(stderr, "secret") {
			t.Errorf("%s: exit code %d, stderr %q", list, code, stderr)
		}
	}
}

func TestConfig_RejectsMistypedArguments(t *testing.T) {
	t.Setenv(nodesVariable, "redis://127.0.0.1:1")
	const ok = "no-such-command" // run looks for the command once it has accepted its arguments
	for args, want := range map[string]string{
		"run job\r -- " + ok:                              `the name "job\r" contains a control character`,
		"run --key-prefix a\tb job -- " + ok:              `--key-prefix "a\tb" contains a control character`,
		"run --fair true job -- " + ok:                    "--fair takes no separate value",
		"run job -q No -- " + ok:                          "write --quiet or --quiet=false",
		"list --json true":                                "--json takes no separate value",
		"doctor --wait -1s":                               "negative",
		"doctor --wait 1d --max-ttl 1d --node-timeout 1d": "node timeout of 24h",
		"run --fair true -- " + ok:                        ok,
		"run true --fair job -- " + ok + " --fair true":   ok,
		"run --restart-guard off a b -- " + ok:            ok,
	} {
		code, _, stderr := runInProcess(splitArgs(args)...)
		if (code == exitUsage) == (want == ok) || !strings.Contains(stderr, want) {
			t.Errorf("%q: exit code %d, stderr %q; want %q", args, code, stderr, want)
		}
	}
}

func TestConfig_RunPrintsWarnings(t *testing.T) {
	t.Setenv(nodesVariable, "redis://127.0.0.1:1,")
	_, _, stderr := runInProcess("run", "--wait", "0", "--key-prefix", "app:", "job", "--", "go")
	if !strings.Contains(stderr, "empty entry") || !strings.Contains(stderr, "ends in a colon") {
		t.Errorf("stderr %q lacks a warning", stderr)
	}
}
