package redlock

import (
	"bytes"
	"iter"
	"runtime"
)

// goroutineID identifies the calling goroutine. A context cannot tell a function from a goroutine that it has started.
//
// Only stack traces reveal the ID, and runtime.Stack formats every frame under a global lock, however small its buffer.
// The caller's own trace is therefore the fallback.
func goroutineID() string {
	if !hasRaceDetector { // it never frees its state for a coroutine
		if id, ok := idFromCoroutine(); ok {
			return id
		}
	}
	return idFromOwnTrace()
}

// idFromCoroutine reads the caller's ID from the short trace of a new coroutine, which names its creator. It fails if
// that trace is truncated or has an unknown format.
func idFromCoroutine() (id string, ok bool) {
	next, stop := iter.Pull(yieldCreatorID)
	defer stop()
	return next()
}

// yieldCreatorID parses the line "created by iter.Pull[...] in goroutine 12".
func yieldCreatorID(yield func(id string) bool) {
	trace := make([]byte, 1024)
	_, rest, _ := bytes.Cut(trace[:runtime.Stack(trace, false)], []byte("\ncreated by ")) // skips any pprof labels
	_, rest, _ = bytes.Cut(rest, []byte(" in goroutine "))
	if id, _, ok := bytes.Cut(rest, []byte("\n")); ok {
		yield(string(id))
	}
}

// idFromOwnTrace parses the line "goroutine 12 [running]:".
func idFromOwnTrace() string {
	header := make([]byte, 32)
	id, _, _ := bytes.Cut(bytes.TrimPrefix(header[:runtime.Stack(header, false)], []byte("goroutine ")), []byte(" "))
	return string(id)
}
