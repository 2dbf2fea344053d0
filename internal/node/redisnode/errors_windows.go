package redisnode

import "syscall"

// Winsock has its own codes, which match neither syscall.ECONNRESET nor syscall.EPIPE.
const (
	errConnReset  = syscall.WSAECONNRESET
	errConnBroken = syscall.WSAECONNABORTED
)
