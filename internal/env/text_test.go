package env

import (
	"strings"
	"testing"
	"time"
)

func TestRead_RejectsMistypedPrefix(t *testing.T) {
	for prefix, want := range map[string]string{
		"app   # shared": "comment", "# none": "comment", "app ; shared": "comment", `"app" // shared`: "comment",
		"$(APP)": "variable", "${APP}-locks": "variable", "locks-$app": "variable", "%APP%": "variable",
		"{{ .Values.app }}": "variable",
		"\ufeffapp":         "invisible", "app\u200b": "invisible", "app\nother": "invisible",
		"“app”": "quotes", "`app`": "quotes",
		`app"`: "stray", "app;": "stray", `app \`: "stray", "caf\xe9": "stray",
		"app": "", "{app}:locks": "", "my app": "", "c#": "", "café/锁": "", "a%20b": "",
	} {
		t.Setenv(keyPrefix, prefix)
		var s Settings
		err := s.Read()
		if want == "" && s.Prefix != prefix || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: got %q, %v; want %q", prefix, s.Prefix, err, want)
		}
	}
}

func TestCheckArgument(t *testing.T) {
	for name, valid := range map[string]bool{
		"issue #12": true, "Outer$Inner": true, "{order}:7": true, "it's": true, "caf\xe9": true, "می\u200cروم": true,
		"job\r": false, "job ": false, "\u00a0job": false, `"job"`: false, "$JOB": false, "job-${ID}": false,
	} {
		if err := CheckArgument("the name", name); (err == nil) != valid {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestRead_AcceptsDays(t *testing.T) {
	t.Setenv("REDLOCK_TTL", "1d12h")
	var s Settings
	if err := s.Read(); err != nil || s.TTL != 36*time.Hour {
		t.Errorf("got %v, %v; want 36h", s.TTL, err)
	}
}

func TestWarnings_MisspelledPrefixVariable(t *testing.T) {
	for name, want := range map[string]int{
		"REDLOCK_PREFIX": 1, "\ufeffREDLOCK_KEY_PREFIX": 1, keyPrefix + " ": 1, keyPrefix: 0, "MY_REDLOCK_PREFIX": 0,
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, "app")
			if s, masters, _ := readNodes(t, "a:1"); len(s.Warnings(masters)) != want {
				t.Errorf("got %q, want %d warnings", s.Warnings(masters), want)
			}
		})
	}
}
