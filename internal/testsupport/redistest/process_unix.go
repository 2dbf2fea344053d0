//go:build unix

package redistest

import "syscall"

// Freeze suspends the server with SIGSTOP. Its connections stay open, but it does not reply.
func (s *Server) Freeze() {
	if s.frozen.Swap(true) || s.cmd.Process.Signal(syscall.SIGSTOP) != nil {
		return
	}
	// Signals are asynchronous: until the stop is reported, the server can still answer.
	_, _ = syscall.Wait4(s.cmd.Process.Pid, nil, syscall.WUNTRACED, nil)
}

// Thaw resumes a server suspended by [Server.Freeze].
func (s *Server) Thaw() {
	if s.cmd != nil {
		_ = s.cmd.Process.Signal(syscall.SIGCONT)
	}
	s.frozen.Store(false)
}

// reapIfExited reports whether the process has exited. It does not block.
func (p *Process) reapIfExited() bool {
	if pid, _ := syscall.Wait4(p.Process.Pid, nil, syscall.WNOHANG, nil); pid <= 0 {
		return false
	}
	_ = p.Process.Release() // its PID can now be reused, and must get no signal
	return true
}
