package main

import (
	"fmt"
	"regexp"
	"strconv"
	"time"
)

// durationFlag is a flag value that accepts the syntax of [time.ParseDuration] with optional leading days, as in 1d12h.
type durationFlag time.Duration

var leadingDays = regexp.MustCompile(`^(\d*\.?\d+)d(.*)$`)

// Set parses text. A day is 24 hours.
func (d *durationFlag) Set(text string) error {
	inHours := text
	if m := leadingDays.FindStringSubmatch(text); m != nil {
		days, _ := strconv.ParseFloat(m[1], 64) // ParseDuration rejects an overflow
		inHours = strconv.FormatFloat(24*days, 'f', -1, 64) + "h" + m[2]
	}
	parsed, err := time.ParseDuration(inHours)
	if err != nil && inHours != text {
		return fmt.Errorf("invalid duration %q", text)
	}
	*d = durationFlag(parsed)
	return err
}

// String formats the duration. Zero is "0", which the help omits as a default.
func (d *durationFlag) String() string {
	if *d == 0 {
		return "0"
	}
	return time.Duration(*d).String()
}

// Type names the value in the help.
func (*durationFlag) Type() string { return "duration" }

// newDurationFlag sets *p to the default value and returns a flag value that writes to p.
func newDurationFlag(p *time.Duration, value time.Duration) *durationFlag {
	*p = value
	return (*durationFlag)(p)
}
