//go:build race

package redlock

const hasRaceDetector = true
