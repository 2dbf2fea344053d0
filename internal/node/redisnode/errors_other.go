//go:build !windows

package redisnode

import "syscall"

// The errors of a connection that the peer has reset, and of later writes to it.
const (
	errConnReset  = syscall.ECONNRESET
	errConnBroken = syscall.EPIPE
)
