// Package link breaks the import cycle between packages redlock and bridge.
package link

// Internals is set when package redlock is initialized. It implements bridge.Internals.
var Internals any
