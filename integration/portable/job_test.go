package portable_test

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
)

// jobArg makes the test binary a job. The next argument is the address of its test.
const jobArg = "job"

// startChild is the one order to a job that is not an exit code.
const startChild = 255

// runJob connects to the test and obeys its orders, which are single bytes. It ends with that connection at the latest.
func runJob(addr string) (code int) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return 1
	}
	for order := make([]byte, 1); ; {
		if _, err := conn.Read(order); err != nil {
			return 1
		}
		if order[0] != startChild {
			return int(order[0])
		}
		if exec.Command(os.Args[0], jobArg, addr).Start() != nil {
			return 1
		}
	}
}

// A job is the test's end of the connection to a process in runJob. The system closes it when that process ends.
type job struct {
	listener net.Listener
	conn     net.Conn
}

// startRun starts redlock run on the lock "job", and waits until its command runs.
func startRun(t *testing.T, master *miniredis.Miniredis, flags ...string) (*invocation, *job) {
	t.Helper()
	self, err := os.Executable()
	must(t, err)
	l := listen(t)
	run := start(t, master, slices.Concat([]string{"run"}, flags, []string{"job", "--", self, jobArg, l.Addr().String()})...)
	return run, accept(t, l)
}

func accept(t *testing.T, l net.Listener) *job {
	t.Helper()
	conn, err := l.Accept()
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return &job{l, conn}
}

func (j *job) order(t *testing.T, order byte) {
	t.Helper()
	_, err := j.conn.Write([]byte{order})
	must(t, err)
}

// startChild makes the job start another, and waits until that one runs.
func (j *job) startChild(t *testing.T) *job {
	t.Helper()
	j.order(t, startChild)
	return accept(t, j.listener)
}

func (j *job) wantEnded(t *testing.T, who string) {
	t.Helper()
	must(t, j.conn.SetReadDeadline(time.Now().Add(timeout)))
	if _, err := j.conn.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("%s is still running", who)
	}
}
