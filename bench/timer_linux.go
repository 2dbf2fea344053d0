package main

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// A preciseTimer sleeps for fractions of a millisecond, which time.Sleep rounds up if the process is idle.
type preciseTimer struct {
	fd   int
	file *os.File // of fd, so that a sleep blocks no thread
}

func newPreciseTimer() (*preciseTimer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("timerfd_create", err)
	}
	return &preciseTimer{fd, os.NewFile(uintptr(fd), "timer")}, nil
}

func (t *preciseTimer) sleep(d time.Duration) {
	if d > 0 && unix.TimerfdSettime(t.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil) == nil {
		var expirations [8]byte
		_, _ = t.file.Read(expirations[:]) // a failure would show in the measured round trip
	}
}

func (t *preciseTimer) close() { _ = t.file.Close() }
