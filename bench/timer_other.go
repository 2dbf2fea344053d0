//go:build !linux

package main

import "time"

// A preciseTimer is only as precise as time.Sleep here. The measured round trip shows the result.
type preciseTimer struct{}

func newPreciseTimer() (*preciseTimer, error) { return &preciseTimer{}, nil }

func (*preciseTimer) sleep(d time.Duration) { time.Sleep(d) }

func (*preciseTimer) close() {}
