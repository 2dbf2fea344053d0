// Package durationflag provides the value of every flag that takes a duration.
package durationflag

import (
	"time"

	"github.com/redquorum/locks/internal/env"
)

// Value is a flag value in the syntax of [env.ParseDuration].
type Value time.Duration

// Set parses text.
func (d *Value) Set(text string) error {
	parsed, err := env.ParseDuration(text)
	*d = Value(parsed)
	return err
}

// String formats the duration. Zero is "0", which the help omits as a default.
func (d *Value) String() string {
	if *d == 0 {
		return "0"
	}
	return time.Duration(*d).String()
}

// Type names the value in the help.
func (*Value) Type() string { return "duration" }

// New sets *p to the default value and returns a flag value that writes to p.
func New(p *time.Duration, value time.Duration) *Value {
	*p = value
	return (*Value)(p)
}
