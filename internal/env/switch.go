package env

import (
	"errors"
	"strings"
)

// Switch is a setting that is on, off, or left to its default. It can be the value of a flag.
type Switch string

// The values of a Switch.
const (
	Auto Switch = ""
	On   Switch = "on"
	Off  Switch = "off"
)

// Set parses text. It also accepts booleans, which is what YAML makes of on and off.
func (s *Switch) Set(text string) error {
	switch strings.ToLower(text) {
	case "auto":
		*s = Auto
	case "on", "true", "1":
		*s = On
	case "off", "false", "0":
		*s = Off
	default:
		return errors.New("use on, off or auto")
	}
	return nil
}

// String returns "on", "off" or "".
func (s *Switch) String() string { return string(*s) }

// Type returns the placeholder for the help of a flag.
func (*Switch) Type() string { return "on|off" }
