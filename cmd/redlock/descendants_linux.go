package main

import (
	"bytes"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// descendants finds the processes that the command has started, in any process group of this session.
type descendants struct {
	inherited map[int]bool // groups that predate the command, left by a shell that has exec'ed redlock
}

// track must be called before the command starts. It makes this process adopt orphans, so they remain its descendants.
func (d *descendants) track() {
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) // on failure, orphans in other groups are missed
	if d.inherited == nil {
		d.inherited = d.groups()
		d.inherited[unix.Getpgrp()] = true
	}
}

// groups returns the set of process groups that contain a descendant.
func (d *descendants) groups() map[int]bool {
	byParent := sessionProcesses()
	groups := make(map[int]bool)
	for queue := []int{os.Getpid()}; len(queue) > 0; queue = queue[1:] {
		for _, p := range byParent[queue[0]] {
			if p.group > 1 && !d.inherited[p.group] { // kill(2) gives 0 and -1 special meanings
				groups[p.group] = true
				queue = append(queue, p.pid)
			}
		}
	}
	return groups
}

type procStat struct{ pid, parent, group, session int }

// sessionProcesses returns the other processes of this session by parent. It returns nil if /proc is missing or belongs
// to another PID namespace.
func sessionProcesses() map[int][]procStat {
	self := os.Getpid()
	if link, _ := os.Readlink("/proc/self"); link != strconv.Itoa(self) {
		return nil
	}
	session, _ := unix.Getsid(0)      // cannot fail for the caller
	entries, _ := os.ReadDir("/proc") // a partial list is still useful
	byParent := make(map[int][]procStat)
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil || pid == self {
			continue
		}
		if sid, err := unix.Getsid(pid); err != nil || sid != session { // much cheaper than reading the file
			continue
		}
		if p, err := readProcStat(pid); err == nil && p.session == session {
			byParent[p.parent] = append(byParent[p.parent], p)
		}
	}
	return byParent
}

func readProcStat(pid int) (procStat, error) {
	p := procStat{pid: pid}
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return p, err
	}
	fields := stat[bytes.LastIndexByte(stat, ')')+1:] // the command name may contain spaces and parentheses
	var state string
	_, err = fmt.Sscan(string(fields), &state, &p.parent, &p.group, &p.session)
	return p, err
}
