package redlock_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// I5 and I6: a minority that stores locks fails under load. Callers proceed and no keys leak. "make bench" measures the
// cost.
func TestFailure_TwoOfFiveMastersUnderLoad(t *testing.T) {
	t.Parallel()
	for name, start := range failures {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers, fail, heal := start(t)
			c := locktest.Open(t, servers, redlock.WithTTL(time.Minute))
			locktest.WarmUp(t, c, servers)
			var before, after sync.WaitGroup // each caller's first cycles, and all of them
			failed := make(chan struct{})
			for i := range 8 {
				m := c.Mutex(fmt.Sprint("load", i))
				before.Add(1)
				after.Go(func() {
					for range 50 {
						locktest.Release(t, locktest.Acquire(t, m))
					}
					held := locktest.Acquire(t, m)
					before.Done()
					<-failed
					locktest.Release(t, held)
					for range 50 {
						locktest.Release(t, locktest.Acquire(t, m))
					}
				})
			}
			before.Wait()
			fail(servers[0])
			fail(servers[4])
			close(failed)
			after.Wait()
			heal(servers[0])
			heal(servers[4])
			locktest.AwaitNoLocks(t, servers)
		})
	}
}

func TestFailure_HungMajorityIsOutage(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	c := locktest.Open(t, servers, redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(500*ms))
	locktest.WarmUp(t, c, servers)
	servers[0].Freeze()
	servers[1].Freeze()
	defer servers[0].Thaw()
	defer servers[1].Thaw()
	_, err := c.Mutex("x").TryAcquire(t.Context())
	locktest.WantErr(t, err, redlock.ErrNoQuorum, locktest.Not(redlock.ErrNotAcquired, context.DeadlineExceeded))
	redistest.Eventually(t, "the live node's grant is rolled back", func() bool { return len(servers[2].Keys("lock:x")) == 0 })
}

// Permanent errors end the wait immediately and are not mistaken for contention.
func TestFailure_PermanentOnMajorityFailsFast(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		code string
		make func(t *testing.T) ([]string, []*redistest.Server)
	}{
		{"no password", "NOAUTH", func(t *testing.T) ([]string, []*redistest.Server) {
			servers := redistest.Start(t, 3, "--requirepass", "secret")
			return redistest.URLs(servers), nil
		}},
		{"wrong password", "WRONGPASS", func(t *testing.T) ([]string, []*redistest.Server) {
			servers := redistest.Start(t, 3, "--requirepass", "secret")
			var urls []string
			for _, s := range servers {
				urls = append(urls, "redis://:hunter2@"+s.Addr)
			}
			return urls, nil
		}},
		{"no such database", "DB index is out of range", func(t *testing.T) ([]string, []*redistest.Server) {
			servers := redistest.Start(t, 3)
			var urls []string
			for _, s := range servers {
				urls = append(urls, "redis://"+s.Addr+"/99")
			}
			return urls, servers
		}},
		{"no script permission", "NOPERM", func(t *testing.T) ([]string, []*redistest.Server) {
			servers := redistest.Start(t, 3)
			var urls []string
			for _, s := range servers {
				s.DB.Do(t.Context(), "ACL", "SETUSER", "poor", "on", ">p", "~*", "+@all", "-@scripting")
				urls = append(urls, "redis://poor:p@"+s.Addr)
			}
			return urls, servers
		}},
		{"wrong key type", "WRONGTYPE", func(t *testing.T) ([]string, []*redistest.Server) {
			servers := redistest.Start(t, 3)
			for _, s := range servers[:2] {
				s.DB.LPush(t.Context(), "lock:x", "1")
			}
			return redistest.URLs(servers), servers[2:]
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			urls, seen := tt.make(t)
			c := locktest.OpenURLs(t, urls)
			_, err := c.Mutex("x", redlock.WithWait(time.Minute)).Acquire(t.Context())
			locktest.WantErr(t, err, redlock.ErrNoQuorum, locktest.Not(redlock.ErrNotAcquired, redlock.ErrWaitExpired,
				context.DeadlineExceeded))
			var fromRedis redis.Error
			if !errors.As(err, &fromRedis) || !strings.Contains(err.Error(), tt.code) {
				t.Errorf("reply %s is missing from %v", tt.code, err)
			}
			if strings.Contains(err.Error(), "hunter2") {
				t.Errorf("password exposed in %v", err)
			}
			for _, s := range seen {
				locktest.AwaitNoLeaks(t, []*redistest.Server{s})
			}
		})
	}
}

// Masters that are out of memory grant no new locks, but still extend and release held ones.
func TestFailure_LeasesSurviveOutOfMemory(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	c := locktest.Open(t, servers, redlock.WithTTL(time.Minute))
	locktest.WarmUp(t, c, servers)
	lockers := map[string]redlock.Locker{
		"mutex": c.Mutex("mutex"), "group": c.Group([]string{"g1", "g2"}), "semaphore": c.Semaphore("semaphore", 3),
		"reader": c.RWMutex("read").Reader(), "writer": c.RWMutex("write").Writer(),
		"minimum hold": c.Mutex("minimum", redlock.WithMinHold(30*time.Second)),
	}
	leases := map[string]*redlock.Lease{}
	for name, l := range lockers {
		leases[name] = locktest.Acquire(t, l)
	}
	for _, s := range servers {
		s.DB.ConfigSet(t.Context(), "maxmemory", "1")
	}
	_, err := c.Mutex("new").TryAcquire(t.Context())
	locktest.WantErr(t, err, redlock.ErrNoQuorum)
	for name, l := range leases {
		for _, ttl := range []time.Duration{time.Minute, 50 * time.Second} { // above and below the remaining TTL
			if err := l.Extend(t.Context(), ttl); err != nil {
				t.Errorf("%s: extended by %v: %v", name, ttl, err)
			}
		}
		if err := l.Release(t.Context()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Transient server errors are an outage. The client recovers by itself and leaks no keys.
func TestFailure_RecoversFromTransientErrors(t *testing.T) {
	t.Parallel()
	config := func(s *redistest.Server, key, value string) { s.DB.ConfigSet(context.Background(), key, value) }
	for _, tt := range []struct {
		code  string
		begin func(t *testing.T, s *redistest.Server)
		pass  func(s *redistest.Server)
	}{
		{
			"OOM",
			func(_ *testing.T, s *redistest.Server) { config(s, "maxmemory", "1") },
			func(s *redistest.Server) { config(s, "maxmemory", "0") },
		},
		{
			"READONLY", func(t *testing.T, s *redistest.Server) {
				s.DB.ReplicaOf(context.Background(), "127.0.0.1", redistest.FreePort(t))
			},
			func(s *redistest.Server) { s.DB.ReplicaOf(context.Background(), "NO", "ONE") },
		},
		{"MISCONF", func(t *testing.T, s *redistest.Server) {
			dir := t.TempDir()
			locktest.WantErr(t, errors.Join(s.DB.ConfigSet(t.Context(), "dir", dir).Err(), os.Remove(dir)), nil)
			config(s, "save", "3600 1")
			s.DB.BgSave(context.Background())
			redistest.Eventually(t, "the save fails", func() bool {
				return strings.Contains(s.DB.Info(t.Context(), "persistence").Val(), "rdb_last_bgsave_status:err")
			})
		}, func(s *redistest.Server) { config(s, "save", "") }},
		{"BUSY", func(_ *testing.T, s *redistest.Server) {
			config(s, "lua-time-limit", "1")
			go s.DB.Eval(context.Background(), "while true do end", nil)
			for !redis.HasErrorPrefix(s.DB.Get(context.Background(), "x").Err(), "BUSY") {
				time.Sleep(5 * time.Millisecond)
			}
		}, func(s *redistest.Server) { s.DB.ScriptKill(context.Background()) }},
	} {
		t.Run(tt.code, func(t *testing.T) {
			t.Parallel()
			servers := redistest.Start(t, 3, "--enable-protected-configs yes")
			c := locktest.Open(t, servers, redlock.WithRestartGuard(false)) // a former replica would be quarantined
			locktest.WarmUp(t, c, servers)
			held := locktest.Acquire(t, c.Mutex("held", redlock.WithTTL(time.Minute),
				redlock.WithExtendInterval(100*time.Millisecond), redlock.WithAutoExtend(true)))
			for _, s := range servers[:2] {
				tt.begin(t, s)
			}
			_, err := c.Mutex("x").TryAcquire(t.Context())
			locktest.WantErr(t, err, redlock.ErrNoQuorum, locktest.Not(redlock.ErrNotAcquired))
			if !strings.Contains(err.Error(), tt.code) {
				t.Errorf("the servers' reply is missing from %v", err)
			}
			time.Sleep(300 * time.Millisecond) // extensions fail
			extended := held.Until()
			for _, s := range servers[:2] {
				tt.pass(s)
			}
			locktest.Release(t, locktest.Acquire(t, c.Mutex("x")))
			redistest.Eventually(t, "the lease is extended again", func() bool { return held.Until().After(extended) })
			if err := held.Verify(t.Context()); err != nil {
				t.Errorf("a transient fault ended the lease: %v", err)
			}
			locktest.Release(t, held)
			locktest.AwaitNoLocks(t, servers)
		})
	}
}

// Every error reply is reported, and none causes a panic or counts as a grant.
func TestFailure_ReportsEveryServerError(t *testing.T) {
	t.Parallel()
	var clients sync.WaitGroup
	for _, reply := range []string{
		"-LOADING Redis is loading the dataset in memory", "-NOSCRIPT No matching script. Please use EVAL.", "-ERR unknown command",
		"-MOVED 1 127.0.0.1:" + redistest.FreePort(t), "-CLUSTERDOWN The cluster is down", "-ERR max number of clients reached", "+OK", ":0", "$-1", "*0", "*1\r\n:0", "%1\r\n+a\r\n:1",
	} {
		c := locktest.OpenURLs(t, []string{
			"redis://" + fakeServer(t, reply), "redis://" + fakeServer(t, reply), "redis://" + fakeServer(t, reply),
		})
		clients.Go(func() {
			defer c.Close() // slow, because the rollback is never acknowledged
			_, err := c.Mutex("x").TryAcquire(t.Context())
			if !errors.Is(err, redlock.ErrNoQuorum) || errors.Is(err, redlock.ErrNotAcquired) {
				t.Errorf("reply %q: %v", reply, err)
			}
			if text, isError := strings.CutPrefix(reply, "-"); isError && !strings.Contains(err.Error(), strings.Fields(text)[0]) {
				t.Errorf("reply %q is missing from %v", reply, err)
			}
		})
	}
	clients.Wait()
}

func TestFailure_NamesUnreachableHosts(t *testing.T) {
	redistest.RequireUnix(t, "ECONNREFUSED")
	t.Parallel() // go-redis may log its last dial afterwards, which must not reach TestFailure_NotLoggedByGoRedis
	host := "127.0.0.1:" + redistest.FreePort(t)
	_, err := locktest.OpenURLs(t, []string{"redis://user:hunter2@" + host}).Mutex("x").TryAcquire(t.Context())
	locktest.WantErr(t, err, redlock.ErrNoQuorum, locktest.Not(redlock.ErrNotAcquired, context.DeadlineExceeded))
	locktest.WantErr(t, err, syscall.ECONNREFUSED)
	if !strings.Contains(err.Error(), host) || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("%v does not name %s, or names a password", err, host)
	}
}

func TestFailure_WrongPasswordLeaksNoConnection(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	s.DB.ConfigSet(t.Context(), "requirepass", "secret")
	s.DB.Do(t.Context(), "AUTH", "secret")
	c := locktest.OpenURLs(t, []string{"redis://:wrong@" + s.Addr})
	for range 30 {
		_, err := c.Mutex("x").TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNoQuorum)
		time.Sleep(30 * time.Millisecond)
	}
	eye := redis.NewClient(&redis.Options{Addr: s.Addr, Password: "secret"})
	defer eye.Close()
	redistest.Eventually(t, "few connections are open", func() bool {
		return strings.Count(eye.ClientList(t.Context()).Val(), "\n") <= 5
	})
}

// Failures belong in the client's log, not on stderr. The test is not parallel because the go-redis logger is global.
func TestFailure_NotLoggedByGoRedis(t *testing.T) {
	servers := redistest.Start(t, 3)
	var said goRedisLogger
	redis.SetLogger(&said)
	defer logging.Enable()
	var log locktest.Log
	c := locktest.Open(t, servers, redlock.WithTTL(time.Minute), redlock.WithRestartGuard(false), log.Option())
	locktest.WarmUp(t, c, servers)
	l := locktest.AcquireOnAll(t, c.Mutex("x"), servers)
	for _, s := range servers[:2] {
		s.Kill()
	}
	redistest.Eventually(t, "the outage is logged", func() bool {
		_, err := c.Mutex("y").TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNoQuorum)
		return strings.Contains(log.String(), "no quorum: nothing can be locked")
	})
	_ = l.Release(t.Context())
	for _, s := range servers[:2] {
		s.Restart()
		s.WaitUp()
	}
	redistest.Eventually(t, "the recovery is logged", func() bool {
		_, _ = c.Mutex("y").TryAcquire(t.Context())
		return strings.Contains(log.String(), "there is a quorum again")
	})
	if said.String() != "" {
		t.Errorf("go-redis logged %q", said.String())
	}
}

// A serverAction injects or heals a fault.
type serverAction = func(s *redistest.Server)

// Each entry of failures starts five masters and returns the actions that fail and heal one.
var failures = map[string]func(t *testing.T) (servers []*redistest.Server, fail, heal serverAction){
	"frozen": func(t *testing.T) ([]*redistest.Server, serverAction, serverAction) {
		t.Helper()
		return redistest.Start(t, 5), (*redistest.Server).Freeze, (*redistest.Server).Thaw
	},
	"killed": func(t *testing.T) ([]*redistest.Server, serverAction, serverAction) {
		t.Helper()
		return redistest.Start(t, 5), (*redistest.Server).Kill, func(s *redistest.Server) { s.Restart(); s.WaitUp() }
	},
	"cut off": serversInNamespace,
}

var namespaces atomic.Int32

// serversInNamespace starts five masters in a network namespace of their own, in which packets can be dropped.
func serversInNamespace(t *testing.T) (servers []*redistest.Server, cut, heal serverAction) {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("network namespaces need Linux")
	}
	redistest.Require(t)
	redistest.Tool(t, "ip")
	redistest.Tool(t, "iptables")
	if os.Geteuid() != 0 {
		t.Skip("run as root to test lost packets in a network namespace")
	}
	// Namespaces are deleted asynchronously, so names must be unique.
	nth := int(namespaces.Add(1))
	ns, veth := fmt.Sprintf("redlock%d-%d", os.Getpid(), nth), fmt.Sprintf("rl%d-%d", os.Getpid()%100000, nth)
	subnet := fmt.Sprintf("10.213.%d.", (os.Getpid()*5+nth)%250)
	run := func(command string) {
		t.Helper()
		args := strings.Fields(command)
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v %s", command, err, out)
		}
	}
	run("ip netns add " + ns)
	t.Cleanup(func() { run("ip netns del " + ns) })
	run("ip link add " + veth + "a type veth peer name " + veth + "b netns " + ns)
	run("ip addr add " + subnet + "1/24 dev " + veth + "a")
	run("ip link set " + veth + "a up")
	inside := "ip netns exec " + ns + " "
	run(inside + "ip addr add " + subnet + "2/24 dev " + veth + "b")
	run(inside + "ip link set " + veth + "b up")
	for range 5 {
		addr := subnet + "2:" + redistest.FreePort(t)
		servers = append(servers, redistest.StartAt(t, addr, strings.Fields(inside), "--protected-mode", "no"))
	}
	for _, s := range servers {
		s.WaitUp()
	}
	rule := func(verb string) serverAction {
		return func(s *redistest.Server) {
			_, port, _ := net.SplitHostPort(s.Addr)
			run(inside + "iptables " + verb + " INPUT -p tcp --dport " + port + " -j DROP")
			run(inside + "iptables " + verb + " OUTPUT -p tcp --sport " + port + " -j DROP")
		}
	}
	return servers, rule("-A"), rule("-D")
}

// fakeServer answers handshakes like an old Redis and every script with reply.
func fakeServer(t *testing.T, reply string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go serveFake(conn, reply)
		}
	}()
	return l.Addr().String()
}

func serveFake(conn net.Conn, reply string) {
	defer conn.Close()
	r := bufio.NewReader(conn)
	for {
		name, err := readCommand(r)
		if err != nil {
			return
		}
		answer := "-ERR unknown command"
		switch strings.ToLower(name) {
		case "ping":
			answer = "+PONG"
		case "eval", "evalsha":
			answer = reply
		}
		if _, err := io.WriteString(conn, answer+"\r\n"); err != nil {
			return
		}
	}
}

// readCommand reads a command in RESP and returns its name.
func readCommand(r *bufio.Reader) (name string, err error) {
	number := func() int {
		line, readErr := r.ReadString('\n')
		err = errors.Join(err, readErr)
		n, _ := strconv.Atoi(strings.Trim(line, "*$\r\n"))
		return n
	}
	for i := range number() {
		word := make([]byte, number()+2)
		if _, readErr := io.ReadFull(r, word); readErr != nil {
			return "", readErr
		}
		if i == 0 {
			name = strings.TrimSpace(string(word))
		}
	}
	return name, err
}

// goRedisLogger captures the process-wide log of go-redis.
type goRedisLogger struct{ locktest.Log }

func (s *goRedisLogger) Printf(_ context.Context, format string, args ...any) {
	_, _ = fmt.Fprintf(&s.Log, format+"\n", args...)
}
