//go:build unix && !linux

package main

import "syscall"

// sysProcAttr puts the command into a process group of its own. These systems cannot have it killed if redlock dies.
func sysProcAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// descendants finds nothing on these systems, where only the command's own process group is tracked.
type descendants struct{}

func (*descendants) track() {}

func (*descendants) groups() map[int]bool { return nil }
