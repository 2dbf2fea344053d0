package redlock_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// Answers that no retry can mend are told at once, not after the whole wait, and are not taken for contention.
func TestPermanentAnswersOfAMajorityAreToldAtOnce(t *testing.T) {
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
		{"no right to run scripts", "NOPERM", func(t *testing.T) ([]string, []*redistest.Server) {
			servers := redistest.Start(t, 3)
			var urls []string
			for _, s := range servers {
				s.DB.Do(t.Context(), "ACL", "SETUSER", "poor", "on", ">p", "~*", "+@all", "-@scripting")
				urls = append(urls, "redis://poor:p@"+s.Addr)
			}
			return urls, servers
		}},
		{"a key of another type", "WRONGTYPE", func(t *testing.T) ([]string, []*redistest.Server) {
			servers := redistest.Start(t, 3)
			for _, s := range servers[:2] {
				s.DB.LPush(t.Context(), "lock:x", "1")
			}
			return redistest.URLs(servers), servers[2:]
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			urls, seen := tt.make(t)
			c := openURLs(t, urls)
			_, err := c.Mutex("x", redlock.WithWait(time.Minute)).Acquire(t.Context())
			wantErr(t, err, redlock.ErrNoQuorum, redlock.ErrNotAcquired, redlock.ErrWaitExpired, context.DeadlineExceeded)
			var fromRedis redis.Error
			if !errors.As(err, &fromRedis) || !strings.Contains(err.Error(), tt.code) {
				t.Errorf("the nodes' answer %s is not in %v", tt.code, err)
			}
			if strings.Contains(err.Error(), "hunter2") {
				t.Errorf("a password in %v", err)
			}
			for _, s := range seen {
				wantNothingLeft(t, []*redistest.Server{s})
			}
		})
	}
}

func TestPermanentAnswersOfAMinorityAreOnlyDetail(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	servers[0].DB.LPush(t.Context(), "lock:x", "1")
	servers[1].DB.Do(t.Context(), "CONFIG", "SET", "requirepass", "")
	c := openReal(t, servers)
	l := mustAcquire(t, c.Mutex("x"))
	if err := l.Extend(t.Context(), 5*time.Second); err != nil {
		t.Error(err)
	}
	mustRelease(t, l)
	if n := servers[0].DB.LLen(t.Context(), "lock:x").Val(); n != 1 {
		t.Errorf("the foreign key was touched")
	}
}

// A string that somebody else stored blocks on a majority, and neither blocks nor is touched on a minority.
func TestAForeignKey(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	c := openReal(t, servers)
	servers[0].DB.Set(t.Context(), "lock:x", "somebody", 0)
	l := mustAcquire(t, c.Mutex("x"))
	mustRelease(t, l)
	servers[1].DB.Set(t.Context(), "lock:x", "somebody", 0)
	_, err := c.Mutex("x").TryAcquire(t.Context())
	wantErr(t, err, redlock.ErrNotAcquired, redlock.ErrNoQuorum)
	if !strings.Contains(err.Error(), "without a time limit") {
		t.Errorf("the error does not say that the holds have no end: %v", err)
	}
	for _, s := range servers[:2] {
		if s.DB.Get(t.Context(), "lock:x").Val() != "somebody" {
			t.Error("the foreign key was touched")
		}
	}
}

// Without memory nothing new is locked, but what is held goes on, and ends as it should.
func TestWhatIsHeldGoesOnWithoutMemory(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	c := openReal(t, servers, redlock.WithTTL(time.Minute))
	warmUp(t, c, servers)
	lockers := map[string]redlock.Locker{
		"mutex": c.Mutex("mutex"), "group": c.Group([]string{"g1", "g2"}), "semaphore": c.Semaphore("semaphore", 3),
		"reader": c.RWMutex("read").Reader(), "writer": c.RWMutex("write").Writer(),
		"minimum hold": c.Mutex("minimum", redlock.WithMinHold(30*time.Second)),
	}
	leases := map[string]*redlock.Lease{}
	for name, l := range lockers {
		leases[name] = mustAcquire(t, l)
	}
	for _, s := range servers {
		s.DB.ConfigSet(t.Context(), "maxmemory", "1")
	}
	_, err := c.Mutex("new").TryAcquire(t.Context())
	wantErr(t, err, redlock.ErrNoQuorum)
	for name, l := range leases {
		for _, ttl := range []time.Duration{time.Minute, 50 * time.Second} { // more than is left, and less
			if err := l.Extend(t.Context(), ttl); err != nil {
				t.Errorf("%s: extended by %v: %v", name, ttl, err)
			}
		}
		if err := l.Release(t.Context()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Servers that say "not now" are an outage. It ends without anybody doing anything, and leaves nothing behind.
func TestTransientTroubleIsAnOutageThatPasses(t *testing.T) {
	t.Parallel()
	config := func(s *redistest.Server, key, value string) { s.DB.ConfigSet(context.Background(), key, value) }
	for _, tt := range []struct {
		code        string
		begin, pass func(s *redistest.Server)
	}{
		{"OOM", func(s *redistest.Server) { config(s, "maxmemory", "1") }, func(s *redistest.Server) { config(s, "maxmemory", "0") }},
		{
			"READONLY", func(s *redistest.Server) { s.DB.ReplicaOf(context.Background(), "127.0.0.1", "1") },
			func(s *redistest.Server) { s.DB.ReplicaOf(context.Background(), "NO", "ONE") },
		},
		{"MISCONF", func(s *redistest.Server) {
			config(s, "dir", "/proc")
			config(s, "save", "3600 1")
			s.DB.BgSave(context.Background())
			for !strings.Contains(s.DB.Info(context.Background(), "persistence").Val(), "rdb_last_bgsave_status:err") {
				time.Sleep(10 * time.Millisecond)
			}
		}, func(s *redistest.Server) { config(s, "save", "") }},
		{"BUSY", func(s *redistest.Server) {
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
			c := openReal(t, servers, redlock.WithRestartGuard(false)) // who was a replica may have forgotten
			warmUp(t, c, servers)
			held := mustAcquire(t, c.Mutex("held", redlock.WithTTL(time.Minute), redlock.WithExtendInterval(100*time.Millisecond), redlock.WithAutoExtend(true)))
			for _, s := range servers[:2] {
				tt.begin(s)
			}
			_, err := c.Mutex("x").TryAcquire(t.Context())
			wantErr(t, err, redlock.ErrNoQuorum, redlock.ErrNotAcquired)
			if !strings.Contains(err.Error(), tt.code) {
				t.Errorf("the servers' answer is not in %v", err)
			}
			time.Sleep(300 * time.Millisecond) // extensions fail
			extended := held.Until()
			for _, s := range servers[:2] {
				tt.pass(s)
			}
			mustRelease(t, mustAcquire(t, c.Mutex("x")))
			redistest.Eventually(t, "the lease is extended again", func() bool { return held.Until().After(extended) })
			if err := held.Verify(t.Context()); err != nil {
				t.Errorf("one passing fault ended the lease: %v", err)
			}
			mustRelease(t, held)
			wantNoLocks(t, servers)
		})
	}
}

// Whatever error a server answers with, it is told by name, nothing panics, and no error is a grant.
func TestEveryErrorOfAServerIsTold(t *testing.T) {
	t.Parallel()
	var clients sync.WaitGroup
	for _, reply := range []string{
		"-LOADING Redis is loading the dataset in memory", "-NOSCRIPT No matching script. Please use EVAL.", "-ERR unknown command",
		"-MOVED 1 127.0.0.1:1", "-CLUSTERDOWN The cluster is down", "-ERR max number of clients reached", "+OK", ":0", "$-1", "*0", "*1\r\n:0", "%1\r\n+a\r\n:1",
	} {
		c := openURLs(t, []string{"redis://" + fakeServer(t, reply), "redis://" + fakeServer(t, reply), "redis://" + fakeServer(t, reply)})
		clients.Go(func() {
			defer c.Close() // takes a while, as what it withdraws is never answered
			_, err := c.Mutex("x").TryAcquire(t.Context())
			if !errors.Is(err, redlock.ErrNoQuorum) || errors.Is(err, redlock.ErrNotAcquired) {
				t.Errorf("reply %q: %v", reply, err)
			}
			if text, isError := strings.CutPrefix(reply, "-"); isError && !strings.Contains(err.Error(), strings.Fields(text)[0]) {
				t.Errorf("reply %q is not told in %v", reply, err)
			}
		})
	}
	clients.Wait()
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

func TestUnreachableHostsAreNamed(t *testing.T) {
	for host, cause := range map[string]error{"127.0.0.1:" + redistest.FreePort(t): syscall.ECONNREFUSED, "no-such-host.invalid": nil} {
		c := openURLs(t, []string{"redis://user:hunter2@" + host})
		_, err := c.Mutex("x").TryAcquire(t.Context())
		wantErr(t, err, redlock.ErrNoQuorum, redlock.ErrNotAcquired, context.DeadlineExceeded)
		if cause != nil {
			wantErr(t, err, cause)
		}
		if !strings.Contains(err.Error(), host) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%v does not name %s, or names a password", err, host)
		}
	}
}

func TestAWrongPasswordLeaksNoConnection(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	s.DB.ConfigSet(t.Context(), "requirepass", "secret")
	s.DB.Do(t.Context(), "AUTH", "secret")
	c := openURLs(t, []string{"redis://:wrong@" + s.Addr})
	for range 30 {
		_, err := c.Mutex("x").TryAcquire(t.Context())
		wantErr(t, err, redlock.ErrNoQuorum)
		time.Sleep(30 * time.Millisecond)
	}
	eye := redis.NewClient(&redis.Options{Addr: s.Addr, Password: "secret"})
	defer eye.Close()
	redistest.Eventually(t, "few connections are open", func() bool { return strings.Count(eye.ClientList(t.Context()).Val(), "\n") <= 5 })
}

// Two votes of one server are no majority: a lock that it alone has granted ends with that server.
func TestTwoAddressesOfOneServerHaveOneVote(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 2)
	_, port, _ := net.SplitHostPort(servers[0].Addr)
	urls := []string{"redis://" + servers[0].Addr, "redis://localhost:" + port, "redis://" + servers[1].Addr}
	c := openURLs(t, urls, redlock.WithRestartGuard(false))
	mustRelease(t, mustAcquire(t, c.Mutex("x")))

	servers[1].Kill()
	redistest.Eventually(t, "it is no quorum", func() bool { // the last answer of the dead one may be on its way
		_, err := c.Mutex("x").TryAcquire(t.Context())
		if err == nil {
			t.Fatal("one server granted a lock that takes two")
		}
		return errors.Is(err, redlock.ErrNoQuorum) && strings.Contains(err.Error(), "are the same server")
	})
}

// spy is a logger of go-redis, which has one for the whole process.
type spy struct{ lines }

func (s *spy) Printf(_ context.Context, format string, args ...any) {
	_, _ = fmt.Fprintf(&s.lines, format+"\n", args...)
}

// What becomes of a master the client's own log tells, and not go-redis on stderr. This test is not parallel: the logger hears
// all clients.
func TestGoRedisSaysNothingOfMastersThatFail(t *testing.T) {
	servers := redistest.Start(t, 3)
	var said spy
	redis.SetLogger(&said)
	defer logging.Enable()
	var log lines
	c := openReal(t, servers, redlock.WithTTL(time.Minute), redlock.WithRestartGuard(false), log.logger())
	warmUp(t, c, servers)
	l := acquireEverywhere(t, c.Mutex("x"), servers)
	for _, s := range servers[:2] {
		s.Kill()
	}
	redistest.Eventually(t, "the log tells of the outage", func() bool {
		_, err := c.Mutex("y").TryAcquire(t.Context())
		wantErr(t, err, redlock.ErrNoQuorum)
		return strings.Contains(log.String(), "no quorum: nothing can be locked")
	})
	_ = l.Release(t.Context())
	for _, s := range servers[:2] {
		s.Restart()
		s.WaitUp()
	}
	redistest.Eventually(t, "the log tells of its end", func() bool {
		_, _ = c.Mutex("y").TryAcquire(t.Context())
		return strings.Contains(log.String(), "there is a quorum again")
	})
	if said.String() != "" {
		t.Errorf("go-redis says %q", said.String())
	}
}
