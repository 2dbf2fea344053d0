package supervise

import (
	"fmt"
	"os/exec"
	"testing"

	"golang.org/x/sys/windows"

	"github.com/redquorum/locks/internal/testsupport/locktest"
)

func TestAssignToJob_KeepsExitCodeOfFinishedCommand(t *testing.T) {
	for _, code := range []int{0, 7, stillActive} {
		job, err := newJob()
		locktest.WantErr(t, err, nil)
		cmd := exec.Command("cmd", "/c", "exit", fmt.Sprint(code))
		locktest.WantErr(t, cmd.Start(), nil)
		locktest.WantErr(t, cmd.Process.WithHandle(func(h uintptr) {
			_, _ = windows.WaitForSingleObject(windows.Handle(h), windows.INFINITE)
		}), nil)

		locktest.WantErr(t, assignToJob(job, cmd.Process.Pid), nil)
		p := process{Process: cmd.Process, job: job}
		if status, hadLeftovers := p.reap(), p.cleanUp(); status.code != code || hadLeftovers {
			t.Errorf("exit code %d, want %d; leftovers: %t", status.code, code, hadLeftovers)
		}
	}
}

func TestAssignToJob_ReportsFailureForRunningCommand(t *testing.T) {
	cmd := exec.Command("cmd")
	_, err := cmd.StdinPipe() // the shell waits for input
	locktest.WantErr(t, err, nil)
	locktest.WantErr(t, cmd.Start(), nil)
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
	const noJob = 0
	locktest.WantErr(t, assignToJob(noJob, cmd.Process.Pid), windows.ERROR_INVALID_HANDLE)
}
