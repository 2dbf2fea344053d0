package redistest

import (
	"context"
	"os/exec"
	"strconv"
	"sync"
	"testing"
)

func TestFreePort_SkipsPortWithTakenBus(t *testing.T) {
	previous, _ := strconv.Atoi(FreePort(t))
	bus := tryListen(previous + 1 + busOffset)
	if bus != nil { // otherwise it is taken anyway
		defer bus.Close()
	}
	if got := FreePort(t); got == strconv.Itoa(previous+1) {
		t.Errorf("got %s, on which no cluster node can start", got)
	}
}

func TestFreePort_IsFreeDespiteConcurrentForks(t *testing.T) {
	Require(t)
	var forks sync.WaitGroup
	defer forks.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for range 4 {
		forks.Go(func() {
			for ctx.Err() == nil {
				_ = exec.Command("true").Run()
			}
		})
	}
	for range blockSize {
		port, _ := strconv.Atoi(FreePort(t))
		l := tryListen(port)
		if l == nil {
			t.Fatalf("port %d is taken", port)
		}
		_ = l.Close()
	}
}
