// Package examples_test runs the programs of examples/ on real masters.
package examples_test

import (
	"context"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/redquorum/locks/integration/internal/postgres"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// programs are the compiled examples, and an environment with masters.
type programs struct {
	folder  string
	env     []string
	masters []string
}

func build(t *testing.T) programs {
	t.Helper()
	p := programs{folder: t.TempDir(), masters: redistest.URLs(redistest.Start(t, 3))}
	p.env = append(os.Environ(), "REDLOCK_NODES="+strings.Join(p.masters, ","))
	// The examples do not use gin's MessagePack codec, which is slow to compile.
	cmd := exec.Command("go", "build", "-C", "../../examples", "-tags=nomsgpack", "-ldflags=-s -w", "-o", p.folder, "./...")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return p
}

func (p programs) command(name string, env ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(p.folder, name))
	cmd.Env = slices.Concat(p.env, env)
	return cmd
}

// run returns what the program prints.
func (p programs) run(t *testing.T, name string, env ...string) string {
	t.Helper()
	out, err := p.command(name, env...).CombinedOutput()
	if err != nil {
		t.Errorf("%s: %v\n%s", name, err, out)
	}
	return string(out)
}

// start starts a program that runs until it is told to stop. It ends with the test.
func start(t *testing.T, cmd *exec.Cmd) (printed *redistest.Log) {
	t.Helper()
	printed = &redistest.Log{}
	cmd.Stdout, cmd.Stderr = printed, printed
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return printed
}

// terminate tells a program to stop.
func terminate(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
}

func TestExamples(t *testing.T) {
	p := build(t)

	t.Run("job", func(t *testing.T) {
		t.Parallel()
		var fleet sync.WaitGroup
		outs := make([]string, 3)
		for host := range outs {
			fleet.Go(func() { outs[host] = p.run(t, "job") })
		}
		fleet.Wait()
		if all := strings.Join(outs, ""); strings.Count(all, "written here") != 1 || strings.Count(all, "another host") != 2 {
			t.Error(all)
		}
	})
	t.Run("leader", func(t *testing.T) {
		t.Parallel()
		leads := func(printed *redistest.Log) func() bool {
			return func() bool { return strings.Contains(printed.String(), "this host leads") }
		}
		first := p.command("leader")
		redistest.Eventually(t, "the first host leads", leads(start(t, first)))
		second := start(t, p.command("leader"))
		terminate(t, first)
		if err := first.Wait(); err != nil {
			t.Errorf("the leader stops with %v", err)
		}
		redistest.Eventually(t, "the second host leads", leads(second))
	})
	t.Run("fenced", func(t *testing.T) {
		t.Parallel()
		if out := p.run(t, "fenced", "DATABASE_URL="+postgres.Start(t)); !strings.Contains(out, "the report is final") {
			t.Error(out)
		}
	})
	t.Run("handover", func(t *testing.T) {
		t.Parallel()
		if out := p.run(t, "handover"); strings.Count(out, "exported") != 1 || strings.Count(out, "skipped") != 1 {
			t.Error(out)
		}
		// The other outcomes need faults, so the example has tests of its own.
		if out, err := exec.Command("go", "test", "-C", "../../examples", "-vet=off", "./handover").CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
	})
	t.Run("workers", func(t *testing.T) {
		t.Parallel()
		out, most, begun, ended := p.run(t, "workers"), 0, 0, 0
		for line := range strings.Lines(out) { // some lines may be from the log
			switch word, _, _ := strings.Cut(line, " "); word {
			case "begin":
				begun++
			case "end":
				ended++
			}
			most = max(most, begun-ended)
		}
		if most > 3 || ended != 10 {
			t.Errorf("%d calls, at most %d at a time, want 10 and 3:\n%s", ended, most, out)
		}
	})
	t.Run("cache", func(t *testing.T) {
		t.Parallel()
		if out := p.run(t, "cache", "TMPDIR="+t.TempDir()); !strings.Contains(out, "belong to its names") {
			t.Error(out)
		}
	})
	t.Run("seats", func(t *testing.T) {
		t.Parallel()
		out := p.run(t, "seats")
		for _, who := range []string{"Ada", "Ben", "Cem"} {
			if strings.Count(out, who) != 1 {
				t.Errorf("%s has not one seat:\n%s", who, out)
			}
		}
	})
	t.Run("web", func(t *testing.T) {
		t.Parallel()
		addr, server := p.serve(t, "web")
		redistest.Eventually(t, "the server is ready", func() bool {
			answer, err := http.Get("http://" + addr + "/startupz")
			if err == nil {
				_ = answer.Body.Close()
			}
			return err == nil && answer.StatusCode == http.StatusOK
		})
		redistest.Eventually(t, "of two requests at a time one is served", func() bool {
			answers := make(chan string)
			for range 2 {
				go func() { answers <- pay(addr) }()
			}
			both := <-answers + <-answers
			return strings.Contains(both, "paid order 7") && strings.Contains(both, "409")
		})

		var last chan string
		redistest.Eventually(t, "a request is served", func() bool {
			answer := make(chan string, 1)
			go func() { answer <- pay(addr) }()
			last = answer
			return strings.Contains(pay(addr), "409")
		})
		terminate(t, server)
		if answer := <-last; !strings.Contains(answer, "paid order 7") {
			t.Errorf("the server stops, and answers its last request with %s", answer)
		}
		if err := server.Wait(); err != nil {
			t.Errorf("the server stops with %v", err)
		}
	})

	t.Run("routers", func(t *testing.T) { routers(t, p) })
	t.Run("routers after a lost lease", func(t *testing.T) {
		t.Parallel()
		cmd := exec.Command("go", "test", "-C", "../../examples", "-tags=nomsgpack", "-vet=off", "./routers")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
	})
}

// routers checks that each order has its own lock, whichever router reads its id. A request without the lock must not reach the handler.
func routers(t *testing.T, p programs) {
	t.Helper()
	client, err := redlock.Open(p.masters)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	for _, router := range []string{"gin", "echo", "chi"} {
		t.Run(router, func(t *testing.T) {
			addr, _ := p.serve(t, "routers", router)
			want := "200 OKpaid order 7 under the lock order:7\n"
			redistest.Eventually(t, "the order is paid", func() bool { return pay(addr) == want })
			err := redlock.Do(t.Context(), client.Mutex("order:7"), func(context.Context) error {
				if answer := pay(addr); !strings.HasPrefix(answer, "409") || strings.Contains(answer, "paid") {
					t.Errorf("while somebody else has the lock: %s", answer)
				}
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
}

// serve starts a program that serves HTTP, and returns its address.
func (p programs) serve(t *testing.T, name string, args ...string) (addr string, server *exec.Cmd) {
	t.Helper()
	addr = "127.0.0.1:" + redistest.FreePort(t)
	server = p.command(name, "ADDR="+addr)
	server.Args = append(server.Args, args...)
	start(t, server)
	return addr, server
}

// pay sends a request to pay an order, and returns the answer.
func pay(addr string) string {
	answer, err := http.Post("http://"+addr+"/orders/7/pay", "", nil)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = answer.Body.Close() }()
	text, _ := io.ReadAll(answer.Body)
	return answer.Status + string(text)
}
