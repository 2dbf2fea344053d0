package fencing_test

import (
	"bufio"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/fencing/redisguard"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// report is the name of the lock, and of what the processes write.
const report = "report"

// A process is paused past the end of its lease. The next one gets the lock and writes. Then the first one goes on.
func pausedProcess(t *testing.T, storage, dsn string) {
	servers := redistest.Start(t, 3)
	masters := redistest.URLs(servers)
	first := start(t, write, storage, dsn, masters)
	first.tell("draft")
	first.wantAnswer("accepted")
	first.pause()
	expire(t, servers, report)
	first.tell("draft, again")

	next := start(t, write, storage, dsn, masters) // waits for the lock
	next.tell("final")
	next.wantAnswer("accepted")

	first.resume()
	first.wantAnswer("stale")
	next.tell("final, again")
	next.wantAnswer("accepted")
}

// expire makes a lock expire now. A short TTL would instead require the holder to be quick.
func expire(t *testing.T, servers []*redistest.Server, name string) {
	t.Helper()
	for _, s := range servers {
		if err := s.DB.PExpire(t.Context(), "lock:"+name, time.Millisecond).Err(); err != nil {
			t.Fatal(err)
		}
	}
}

// program is what a process of the test binary does. The process is called by this name.
type program string

const (
	write program = "write" // writes lines with the token of a lease
	sell  program = "sell"  // sells what is in stock
)

func TestMain(m *testing.M) {
	programs := map[program]func(how, dsn string, masters []string) error{write: writer, sell: seller}
	run := programs[program(os.Args[0])]
	if run == nil {
		os.Exit(m.Run())
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

// writer acquires the lock, but never extends it, and does not notice if it is lost. It writes each line that it reads
// with the token of its lease, and prints the result.
func writer(storage, dsn string, masters []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	save, err := saver(storage, dsn)
	if err != nil {
		return err
	}
	client, err := redlock.Open(masters)
	if err != nil {
		return err
	}
	defer client.Close()
	lease, err := client.Mutex(report, redlock.WithTTL(time.Minute)).Acquire(ctx)
	if err != nil {
		return err
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		switch err := save(ctx, lines.Text(), lease.Token()); {
		case err == nil:
			fmt.Println("accepted")
		case errors.Is(err, fencing.ErrStale):
			fmt.Println("stale")
		default:
			return err
		}
	}
	return nil
}

// saver returns a function that writes to a storage, which is named by its database driver, or redis.
func saver(storage, dsn string) (func(ctx context.Context, what string, t fencing.Token) error, error) {
	if storage == "redis" {
		guard := redisguard.New(redis.NewClient(&redis.Options{Addr: dsn}))
		return func(ctx context.Context, what string, t fencing.Token) error {
			return guard.Set(ctx, report, what, t)
		}, nil
	}
	db, err := sql.Open(storage, dsn)
	if err != nil {
		return nil, err
	}
	dialect := map[string]fencing.Dialect{"pgx": fencing.PostgreSQL, "sqlite": fencing.SQLite, "mysql": fencing.MySQL}[storage]
	guard := fencing.NewSQLGuard(db, dialect)
	return func(ctx context.Context, what string, t fencing.Token) error {
		return guard.Tx(ctx, report, t, put(report, what))
	}, nil
}

// process is a program that is running. It gets lines, and answers each of them.
type process struct {
	t       *testing.T
	process *os.Process
	lines   io.Writer
	answers *bufio.Scanner
}

func start(t *testing.T, p program, how, dsn string, masters []string) *process {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(self)
	cmd.Args = append([]string{string(p), how, dsn}, masters...)
	cmd.Stderr = os.Stderr
	lines, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	answers, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return &process{t, cmd.Process, lines, bufio.NewScanner(answers)}
}

// tell sends a line to the process. It does not wait.
func (w *process) tell(line string) {
	w.t.Helper()
	if _, err := io.WriteString(w.lines, line+"\n"); err != nil {
		w.t.Fatal(err)
	}
}

func (w *process) wantAnswer(want string) {
	w.t.Helper()
	w.answers.Scan()
	if got := w.answers.Text(); got != want {
		w.t.Fatalf("the process says %q, want %q", got, want)
	}
}

// pause stops the process, and returns when nothing in it runs any more.
func (w *process) pause() {
	w.t.Helper()
	if err := w.process.Signal(syscall.SIGSTOP); err != nil {
		w.t.Fatal(err)
	}
	var status syscall.WaitStatus
	// On macOS, a stop by SIGSTOP counts as Continued.
	if _, err := syscall.Wait4(w.process.Pid, &status, syscall.WUNTRACED, nil); err != nil || !status.Stopped() && !status.Continued() {
		w.t.Fatalf("the process did not stop: %v, %v", status, err)
	}
}

func (w *process) resume() {
	w.t.Helper()
	if err := w.process.Signal(syscall.SIGCONT); err != nil {
		w.t.Fatal(err)
	}
}
