//go:build unix

package redistest

import "syscall"

// Freeze stops the server with SIGSTOP. Its connections stay open, but it does not answer.
func (s *Server) Freeze() {
	if s.frozen.Swap(true) || s.cmd.Process.Signal(syscall.SIGSTOP) != nil {
		return
	}
	// Signals are asynchronous: until the stop is reported, the server can still answer.
	_, _ = syscall.Wait4(s.cmd.Process.Pid, nil, syscall.WUNTRACED, nil)
}

// Thaw lets a frozen server go on.
func (s *Server) Thaw() {
	if s.cmd != nil {
		_ = s.cmd.Process.Signal(syscall.SIGCONT)
	}
	s.frozen.Store(false)
}
