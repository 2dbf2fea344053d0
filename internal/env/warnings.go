package env

import (
	"fmt"
	"strings"
)

// Warning describes a setting that is valid, but probably not what was meant.
type Warning struct{ Problem, Consequence, Advice string }

// Warnings returns the warnings about the addresses and variables. masters is the result of [Settings.Masters].
func (s *Settings) Warnings(masters []Master) (warnings []Warning) {
	if s.hasEmptyURL {
		warnings = append(warnings, Warning{
			Nodes + " has an empty entry",
			"If a master is missing, processes with the full list can hold the same lock as this one.",
			"Add the master, or remove the comma.",
		})
	}
	for i, m := range masters {
		if m.lacksHost {
			warnings = append(warnings, Warning{
				fmt.Sprintf("the URL of master %d has no host", i+1),
				"It means localhost, so processes on other machines use another server.",
				"Write redis://host:port.",
			})
		}
	}
	if err := checkBareHosts(masters); err != nil { // the caller may have split a list at its commas
		warnings = append(warnings, Warning{
			err.Error(), "It may use another database or transport than intended.", "Write a whole URL for each master.",
		})
	}
	if s.wasRead {
		warnings = append(warnings, s.unknownVariableWarnings()...)
	}
	return warnings
}

// PrefixWarnings returns the warnings about a key prefix.
func PrefixWarnings(prefix string) []Warning {
	if !strings.HasSuffix(prefix, ":") {
		return nil
	}
	return []Warning{{
		fmt.Sprintf("the key prefix %q ends in a colon", prefix),
		fmt.Sprintf("Keys are %q, so processes that use %q can hold the same lock.", prefix+":NAME", prefix+"NAME"),
		"Remove the colon, unless running processes already use this prefix.",
	}}
}
