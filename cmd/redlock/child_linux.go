package main

import "syscall"

// sysProcAttr puts the command into a process group of its own, and has it killed if redlock dies.
func sysProcAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
