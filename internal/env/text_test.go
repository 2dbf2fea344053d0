package env

import (
	"strings"
	"testing"
	"time"
)

func TestQuote_LimitsLength(t *testing.T) {
	limit := strings.Repeat("é", 80)
	for _, text := range []string{limit, limit + "x", limit + "x=y"} {
		if got, want := Quote(text), `"`+limit+`"`; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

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

func TestCheckArgument_RefusesOnlyControlCharacters(t *testing.T) {
	for want, names := range map[string][]string{
		"accepted": {"issue #12", "Outer$Inner", "{order}:7", "it's", "caf\xe9", "می\u200cروم", "%2Fvar%2Fdata"},
		"warned":   {"job ", "\u00a0job", "\ufeffjob", `"job"`, `"public"."orders"`, "$Default", "job-${ID}", "%JOB%"},
		"refused":  {"job\r", "a\nb", "\x1b[0m"},
	} {
		for _, name := range names {
			got := "accepted"
			if CheckArgument("the name", name) != nil {
				got = "refused"
			} else if ArgumentWarning("the name", name) != "" {
				got = "warned"
			}
			if got != want {
				t.Errorf("%q is %s, want %s", name, got, want)
			}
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
