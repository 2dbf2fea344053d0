//go:build unix && !linux

package supervise

import "syscall"

// sysProcAttr gives the command its own process group. If redlock dies, only the guardian kills it.
func sysProcAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// descendants finds nothing on these systems, where only the command's own process group is tracked.
type descendants struct{}

func (*descendants) track() {}

func (*descendants) groups() map[int]bool { return nil }

func abandonedGroups(_, _, _ int) map[int]bool { return nil }
