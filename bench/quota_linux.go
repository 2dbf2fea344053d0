package main

import (
	"context"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// limitVariable makes this program limit the CPU of the process with that ID, and do nothing else.
const limitVariable = "BENCH_LIMIT_CPU"

// limitCPU gives the server cpuQuota in each cpuPeriod until ctx is done. That takes a process of its own: a goroutine
// would be late under load, and the server would then stall for several periods.
func (s *server) limitCPU(ctx context.Context) error {
	cmd := exec.CommandContext(ctx, os.Args[0]) //nolint:gosec // this program
	cmd.Env = append(os.Environ(), limitVariable+"="+strconv.Itoa(s.cmd.Process.Pid))
	if err := cmd.Run(); ctx.Err() == nil {
		return err
	}
	return s.cmd.Process.Signal(syscall.SIGCONT)
}

// runLimiter stops a process whenever it has used its quota, as a container's CPU limit does. It returns false at once
// unless limitCPU has started this program, and otherwise true when that process has ended.
func runLimiter() bool {
	pid, err := strconv.Atoi(os.Getenv(limitVariable))
	if err != nil {
		return false
	}
	runtime.LockOSThread()
	_ = unix.Setpriority(unix.PRIO_PROCESS, 0, -15) // if permitted
	used := func() time.Duration {
		var t unix.Timespec
		_ = unix.ClockGettime(int32(^pid<<3|2), &t) //nolint:gosec // the clock of clock_getcpuclockid(3)
		return time.Duration(t.Nano())
	}
	sleep := func(d time.Duration) { _ = unix.Nanosleep(new(unix.NsecToTimespec(int64(d))), nil) }
	for allowed, end := used(), time.Now(); unix.Kill(pid, 0) == nil; {
		allowed, end = min(allowed, used())+cpuQuota, end.Add(cpuPeriod) // an excess is repaid, but nothing is saved up
		if used() < allowed {
			_ = unix.Kill(pid, unix.SIGCONT)
		}
		for left := allowed - used(); left > 0 && time.Now().Before(end); left = allowed - used() {
			sleep(min(max(left, 100*time.Microsecond), time.Until(end)))
		}
		if used() >= allowed {
			_ = unix.Kill(pid, unix.SIGSTOP)
			sleep(time.Until(end))
		}
	}
	return true
}
