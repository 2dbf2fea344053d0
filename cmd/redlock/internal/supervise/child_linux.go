package supervise

import "syscall"

// sysProcAttr gives the command its own process group, and makes the kernel kill it if redlock dies.
func sysProcAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
