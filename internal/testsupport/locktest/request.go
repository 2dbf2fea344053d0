package locktest

import "unsafe"

// RequestString returns a copy of s that overwrite changes in place, as Fiber does once a handler has returned.
func RequestString(s string) (borrowed string, overwrite func()) {
	buffer := []byte(s)
	return unsafe.String(&buffer[0], len(buffer)), func() { buffer[0] = '#' }
}
