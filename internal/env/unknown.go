package env

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// ownVariables are not settings: redlock run sets them for its command, and package masters reads the last.
var ownVariables = []string{
	"REDLOCK_NAME", "REDLOCK_TOKEN", "REDLOCK_HOLDER", "REDLOCK_PERMIT", "REDLOCK_OUTER", Withheld,
	"REDLOCK_REQUIRE_REDIS",
}

var (
	// variablePattern matches the name of a variable that is meant for this module, even if it is in lower case or
	// follows the byte order mark of an environment file.
	variablePattern = regexp.MustCompile(`(?i)^\W*REDLOCK([_-]|(KEYS?[_-]*)?PREFIX)`)
	// serviceLinkPattern matches the entries that Kubernetes adds for a service whose name begins with redlock.
	serviceLinkPattern = regexp.MustCompile(`^\w+_(SERVICE_(HOST|PORT)|PORT(_\d+_(TCP|UDP)|=tcp://))`)
	nonLetterPattern   = regexp.MustCompile(`[^A-Z]`)
)

// unknownVariableWarnings returns a warning for each REDLOCK_* variable that has a value but no effect. It omits the
// value, which may be a password.
func (s *Settings) unknownVariableWarnings() (warnings []Warning) {
	var settings []string
	for _, v := range s.variables() {
		settings = append(settings, v.name)
	}
	known := slices.Concat(settings, ownVariables)
	for _, entry := range os.Environ() {
		name, value, _ := strings.Cut(entry, "=")
		if !variablePattern.MatchString(name) || strings.TrimSpace(value) == "" || serviceLinkPattern.MatchString(entry) {
			continue
		}
		if upper := strings.ToUpper(name); slices.Contains(known, upper) && os.Getenv(upper) == value {
			continue // Windows ignores case
		}
		warnings = append(warnings, Warning{
			fmt.Sprintf("the variable %+q is unknown", name), "It is ignored.", spellingAdvice(name, settings),
		})
	}
	return warnings
}

// spellingAdvice names the setting that an unknown variable resembles, or else all settings.
func spellingAdvice(name string, settings []string) string {
	letters := func(name string) string {
		return strings.TrimPrefix(nonLetterPattern.ReplaceAllString(strings.ToUpper(name), ""), "REDLOCK")
	}
	typed := letters(name)
	switch {
	case typed == "DB" || typed == "DATABASE":
		return "Put the database in each master's URL, as in redis://host:6379/2."
	case strings.HasSuffix(typed, "PREFIX"):
		return "Name it " + keyPrefix + "."
	}
	if i := slices.IndexFunc(settings, func(setting string) bool { return letters(setting) == typed }); i >= 0 {
		return "Name it " + settings[i] + "."
	}
	return "Remove it, or use one of " + strings.Join(settings, ", ") + "."
}
