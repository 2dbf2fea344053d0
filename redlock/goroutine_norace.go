//go:build !race

package redlock

const hasRaceDetector = false
