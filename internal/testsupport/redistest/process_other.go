//go:build !unix

package redistest

// Freeze skips the test, because only Unix can suspend a process.
func (s *Server) Freeze() { s.tb.Skip("freezing a server needs SIGSTOP") }

// Thaw does nothing.
func (*Server) Thaw() {}

// reapIfExited reports false, as tests start servers only on Unix.
func (*Process) reapIfExited() bool { return false }
