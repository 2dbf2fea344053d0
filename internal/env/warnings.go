package env

import (
	"fmt"
	"strings"
)

// Warning describes a setting that is valid, but probably not what was meant.
type Warning struct {
	Problem, Consequence, Advice string

	Misspelled bool // a variable is meant as a setting, but has no effect
}

// Warnings returns the warnings about the addresses and variables. masters is the result of [Settings.Masters].
func (s *Settings) Warnings(masters []Master) (warnings []Warning) {
	if s.hasEmptyURL {
		warnings = append(warnings, Warning{
			Problem:     Nodes + " has an empty entry",
			Consequence: "If a master is missing, processes with the full list can hold the same lock as this one.",
			Advice:      "Add the master, or remove the comma.",
		})
	}
	for i, m := range masters {
		if m.lacksHost {
			warnings = append(warnings, Warning{
				Problem:     fmt.Sprintf("the URL of master %d has no host", i+1),
				Consequence: "It means localhost, so processes on other machines use another server.",
				Advice:      "Write redis://host:port.",
			})
		}
	}
	if err := checkBareHosts(masters); err != nil { // the caller may have split a list at its commas
		warnings = append(warnings, Warning{
			Problem:     err.Error(),
			Consequence: "It may use another database or transport than intended.",
			Advice:      "Write a whole URL for each master.",
		})
	}
	for _, w := range s.UnknownVariables() {
		if w.Misspelled { // any other may be the application's own
			warnings = append(warnings, w)
		}
	}
	return warnings
}

// PrefixWarnings returns the warnings about a key prefix.
func PrefixWarnings(prefix string) []Warning {
	if !strings.HasSuffix(prefix, ":") {
		return nil
	}
	return []Warning{{
		Problem: fmt.Sprintf("the key prefix %q ends in a colon", prefix),
		Consequence: fmt.Sprintf("Keys are %q, so processes that use %q can hold the same lock.",
			prefix+":NAME", prefix+"NAME"),
		Advice: "Remove the colon, unless running processes already use this prefix.",
	}}
}
