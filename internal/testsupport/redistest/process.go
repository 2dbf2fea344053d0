package redistest

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// startTimeout suffices for a database on a starved machine.
const startTimeout = 5 * time.Minute

// A Process is a server of any kind that a test has started.
type Process struct {
	*exec.Cmd
	tb         testing.TB
	outputPath string // a pipe would need a goroutine, which tests would count as the library's
}

// StartProcess starts cmd and captures its output. The caller must stop it.
func StartProcess(tb testing.TB, cmd *exec.Cmd) *Process {
	tb.Helper()
	output, err := os.Create(filepath.Join(tb.TempDir(), "output"))
	if err != nil {
		tb.Fatal(err)
	}
	defer output.Close()
	cmd.Stdout, cmd.Stderr = output, output
	if err := cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	return &Process{cmd, tb, output.Name()}
}

// WaitUp polls isUp until it returns true. It fails the test with the server's output as soon as the server exits, or
// after five minutes.
func (p *Process) WaitUp(isUp func() bool) {
	p.tb.Helper()
	for deadline := time.Now().Add(startTimeout); !isUp(); time.Sleep(5 * time.Millisecond) {
		if p.reapIfExited() {
			p.tb.Fatalf("%v exited before it was up:\n%s", p.Cmd, p.Log())
		}
		if time.Now().After(deadline) {
			p.tb.Fatalf("%v is not up after %v:\n%s", p.Cmd, startTimeout, p.Log())
		}
	}
}

// Log returns the server's output so far.
func (p *Process) Log() string {
	output, err := os.ReadFile(p.outputPath)
	if err != nil {
		return err.Error()
	}
	return string(output)
}

// Kill kills the server, if it is running, and waits for it to exit.
func (p *Process) Kill() {
	_ = p.Process.Kill()
	_ = p.Wait()
}
