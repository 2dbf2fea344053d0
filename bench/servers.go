package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// startLimit is how long a redis-server may take to come up.
	startLimit = 2 * time.Minute
	// startTries is how often a server is started, as somebody else may take its port at the last moment.
	startTries = 5
)

var errExited = errors.New("redis-server has ended")

// masters are redis-server processes of this program. They are independent of each other, and have no persistence.
type masters struct {
	dir     string // for their logs
	servers []*server
}

type server struct {
	addr   string
	log    string
	cmd    *exec.Cmd
	exited chan struct{}
	admin  *redis.Client // for this program, so that it does not need the peers' connections
}

// startMasters starts n servers and waits until they are up. If it fails, none is left.
// A wrapper is a command, with its arguments, that runs redis-server in its own process.
func startMasters(ctx context.Context, n int, wrapper ...string) (*masters, error) {
	dir, err := os.MkdirTemp("", "redlock-bench-")
	if err != nil {
		return nil, err
	}
	m := &masters{dir: dir}
	for range n {
		s, err := bringUp(ctx, dir, wrapper)
		if err != nil {
			return nil, errors.Join(err, m.stop())
		}
		m.servers = append(m.servers, s)
	}
	return m, nil
}

// stop ends the servers and removes what they wrote.
func (m *masters) stop() error {
	for _, s := range m.servers {
		s.stop()
	}
	return os.RemoveAll(m.dir)
}

func (m *masters) addrs() []string {
	addrs := make([]string, len(m.servers))
	for i, s := range m.servers {
		addrs[i] = s.addr
	}
	return addrs
}

// calls returns how often the servers together have run the commands.
func (m *masters) calls(ctx context.Context, commands []string) (int, error) {
	total := 0
	for _, s := range m.servers {
		n, err := s.calls(ctx, commands)
		if err != nil {
			return 0, err
		}
		total += n
	}
	return total, nil
}

// lockKeys returns how many lock keys there are on the servers together.
func (m *masters) lockKeys(ctx context.Context) (int, error) {
	total := 0
	for _, s := range m.servers {
		n, err := s.lockKeys(ctx)
		if err != nil {
			return 0, err
		}
		total += n
	}
	return total, nil
}

// flush removes all keys. Scripts stay loaded.
func (m *masters) flush(ctx context.Context) error {
	for _, s := range m.servers {
		if err := s.admin.FlushAll(ctx).Err(); err != nil {
			return fmt.Errorf("flush of %s: %w", s.addr, err)
		}
	}
	return nil
}

// bringUp starts one server and waits until it is up.
func bringUp(ctx context.Context, dir string, wrapper []string) (*server, error) {
	for try := 1; ; try++ {
		s, err := startServer(dir, wrapper)
		if err != nil {
			return nil, err
		}
		if err = s.waitUp(ctx); err == nil {
			return s, nil
		}
		s.stop()
		if !errors.Is(err, errExited) || try == startTries {
			return nil, err
		}
	}
}

// startServer starts one server. It does not wait.
func startServer(dir string, wrapper []string) (*server, error) {
	port, err := freePort()
	if err != nil {
		return nil, err
	}
	s := &server{
		addr:   net.JoinHostPort("127.0.0.1", port),
		log:    filepath.Join(dir, port+".log"),
		exited: make(chan struct{}),
	}
	args := append(slices.Clone(wrapper), "redis-server", "--bind", "127.0.0.1", "--port", port,
		"--save", "", "--appendonly", "no", "--dir", dir, "--logfile", s.log)
	s.cmd = exec.Command(args[0], args[1:]...) //nolint:gosec // all arguments are this program's own
	// The server has its own process group. So ctrl-C in the terminal reaches only this program, which ends the servers
	// when nobody uses them any more.
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := s.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		_ = s.cmd.Wait() // the error says only that the server has ended; waitUp reports this with the log
		close(s.exited)
	}()
	s.admin = redis.NewClient(&redis.Options{Addr: s.addr, ReadTimeout: time.Minute})
	return s, nil
}

// freePort returns a port that was free a moment ago.
func freePort() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	_, port, err := net.SplitHostPort(l.Addr().String())
	return port, errors.Join(err, l.Close())
}

// waitUp waits until the server answers.
func (s *server) waitUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	for !s.answers(ctx) {
		select {
		case <-s.exited:
			log, _ := os.ReadFile(s.log) // without a log there is nothing more to say
			return fmt.Errorf("%w, on %s: %s", errExited, s.addr, bytes.TrimSpace(log))
		case <-ctx.Done():
			return fmt.Errorf("redis-server on %s is not up: %w", s.addr, ctx.Err())
		case <-time.After(10 * time.Millisecond):
		}
	}
	return nil
}

// answers reports whether our process answers. Another one may have taken the port.
func (s *server) answers(ctx context.Context) bool {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", s.addr) // go-redis would log every refused connection
	if err != nil {
		return false
	}
	_ = conn.Close()
	info, err := s.admin.Info(ctx, "server").Result()
	return err == nil && strings.Contains(info, fmt.Sprintf("process_id:%d\r\n", s.cmd.Process.Pid))
}

// stop kills the process, and waits for its end.
func (s *server) stop() {
	_ = s.admin.Close()
	_ = s.cmd.Process.Kill() // fails only if it has ended already
	<-s.exited
}

// calls returns how often the server has run these commands.
func (s *server) calls(ctx context.Context, commands []string) (int, error) {
	total := 0
	for _, command := range commands {
		n, err := s.stat(ctx, command, "calls")
		if err != nil {
			return 0, err
		}
		total += n
	}
	return total, nil
}

// stat returns a figure about a command from INFO commandstats, or 0 if the command was never called.
func (s *server) stat(ctx context.Context, command, figure string) (int, error) {
	info, err := s.admin.Info(ctx, "commandstats").Result()
	if err != nil {
		return 0, fmt.Errorf("commandstats of %s: %w", s.addr, err)
	}
	_, stat, _ := strings.Cut(info, "cmdstat_"+command+":")
	stat, _, _ = strings.Cut(stat, "\r\n")
	_, stat, called := strings.Cut(stat, figure+"=")
	if !called {
		return 0, nil
	}
	digits, _, _ := strings.Cut(stat, ",")
	n, err := strconv.Atoi(digits)
	if err != nil {
		return 0, fmt.Errorf("commandstats of %s: %w", s.addr, err)
	}
	return n, nil
}

// lockKeys counts the locks. redlock has other keys too, such as the fence counter, which stays on purpose. They begin
// with a hash tag, and the keys of the locks here never do.
func (s *server) lockKeys(ctx context.Context) (int, error) {
	n := 0
	keys := s.admin.Scan(ctx, 0, "*", 1000).Iterator()
	for keys.Next(ctx) {
		if !strings.HasPrefix(keys.Val(), "{") {
			n++
		}
	}
	return n, keys.Err()
}
