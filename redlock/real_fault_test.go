package redlock_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// harm is done to a master, or mended.
type harm = func(s *redistest.Server)

// failures start five masters, and say how one of them fails and how it comes back.
var failures = map[string]func(t *testing.T) (servers []*redistest.Server, fail, mend harm){
	"frozen": func(t *testing.T) ([]*redistest.Server, harm, harm) {
		t.Helper()
		return redistest.Start(t, 5), (*redistest.Server).Freeze, (*redistest.Server).Thaw
	},
	"killed": func(t *testing.T) ([]*redistest.Server, harm, harm) {
		t.Helper()
		return redistest.Start(t, 5), (*redistest.Server).Kill, func(s *redistest.Server) { s.Restart(); s.WaitUp() }
	},
	"cut off": serversInNamespace,
}

// A minority fails while callers are busy, and locks are held on it: all goes on, and nothing is left (I5, I6). What it
// costs, make bench tells.
func TestTwoOfFiveMastersFailingUnderLoad(t *testing.T) {
	t.Parallel()
	for name, start := range failures {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers, fail, mend := start(t)
			c := openReal(t, servers, redlock.WithTTL(time.Minute))
			warmUp(t, c, servers)
			var before, after sync.WaitGroup // a caller's first pairs, and all
			failed := make(chan struct{})
			for i := range 8 {
				m := c.Mutex(fmt.Sprint("load", i))
				before.Add(1)
				after.Go(func() {
					for range 50 {
						mustRelease(t, mustAcquire(t, m))
					}
					held := mustAcquire(t, m)
					before.Done()
					<-failed
					mustRelease(t, held)
					for range 50 {
						mustRelease(t, mustAcquire(t, m))
					}
				})
			}
			before.Wait()
			fail(servers[0])
			fail(servers[4])
			close(failed)
			after.Wait()
			mend(servers[0])
			mend(servers[4])
			wantNoLocks(t, servers)
		})
	}
}

var namespaces atomic.Int32

// serversInNamespace starts five masters in a network namespace of their own, in which packets can be dropped.
func serversInNamespace(t *testing.T) (servers []*redistest.Server, cut, mend harm) {
	t.Helper()
	redistest.Require(t)
	redistest.Tool(t, "ip")
	redistest.Tool(t, "iptables")
	if os.Geteuid() != 0 {
		t.Skip("run as root to test lost packets in a network namespace")
	}
	// A namespace goes on existing for a while after its end: every one has names of its own.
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
	rule := func(verb string) harm {
		return func(s *redistest.Server) {
			_, port, _ := net.SplitHostPort(s.Addr)
			run(inside + "iptables " + verb + " INPUT -p tcp --dport " + port + " -j DROP")
			run(inside + "iptables " + verb + " OUTPUT -p tcp --sport " + port + " -j DROP")
		}
	}
	return servers, rule("-A"), rule("-D")
}

// An acquire that a proxy delivers long after it was given up must not outlive its release: neither where the node answers
// again, nor where it stays slow.
func TestALateAcquireDoesNotOutliveItsRelease(t *testing.T) {
	t.Parallel()
	for _, staysSlow := range []bool{false, true} {
		t.Run(fmt.Sprint("stays slow ", staysSlow), func(t *testing.T) {
			t.Parallel()
			servers := redistest.Start(t, 3)
			proxy := redistest.NewSlowProxy(t, servers[2].Addr)
			urls := redistest.URLs(servers)
			urls[2] = "redis://" + proxy.Addr
			ttl := time.Minute // longer than the test waits
			if staysSlow {
				ttl = 7 * time.Second // the release never gets an answer
			}
			c := openURLs(t, urls, redlock.WithTTL(ttl))
			warmUp(t, c, servers)
			proxy.Set(slowest + time.Second)
			for i := range 20 {
				mustRelease(t, mustAcquire(t, c.Mutex(fmt.Sprint("late", i))))
			}
			if !staysSlow {
				proxy.Set(0)()
			}
			wantNoLocks(t, servers)
		})
	}
}

func TestAFrozenNodeThawedAfterTheReleaseIsFree(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	c := openReal(t, servers, redlock.WithTTL(time.Minute))
	warmUp(t, c, servers)
	held := mustAcquire(t, c.Mutex("held"))
	servers[1].Freeze()
	mustRelease(t, mustAcquire(t, c.Mutex("acquired while frozen")))
	mustRelease(t, held)
	time.Sleep(slowest + time.Second/4) // beyond the node timeout: nobody waits for an answer any more
	servers[1].Thaw()
	wantNoLocks(t, servers)
}

func TestAMajorityThatHangsIsAnOutageAndNoContention(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	c := openReal(t, servers, redlock.WithTTL(time.Minute))
	warmUp(t, c, servers)
	servers[0].Freeze()
	servers[1].Freeze()
	defer servers[0].Thaw()
	defer servers[1].Thaw()
	_, err := c.Mutex("x").TryAcquire(t.Context())
	wantErr(t, err, redlock.ErrNoQuorum, redlock.ErrNotAcquired, context.DeadlineExceeded)
	redistest.Eventually(t, "the vote of the live node is withdrawn", func() bool { return len(servers[2].Keys("lock:x")) == 0 })
}

// patient is a client of the user's own kind, which is used as it is.
type patient struct{ *redis.Client }

// A user's client may wait for an answer for ever. The lock client ends all the same, and what it holds is free where it can be.
func TestShutdownDoesNotWaitForAFrozenMasterBehindAUsersClient(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	clients := make([]patient, len(servers))
	for i, s := range servers {
		clients[i] = patient{redis.NewClient(&redis.Options{Addr: s.Addr, ReadTimeout: -1})}
		t.Cleanup(func() { _ = clients[i].Close() })
	}
	c, err := redlock.New(clients, unhurried)
	wantErr(t, err, nil)
	l := acquireEverywhere(t, c.Mutex("x"), servers)
	servers[0].Freeze()
	defer servers[0].Thaw()
	ended := make(chan error, 1)
	go func() { ended <- c.Shutdown(context.Background()) }()
	select {
	case err := <-ended:
		wantErr(t, err, nil)
	case <-time.After(30 * time.Second):
		t.Fatal("it waits")
	}
	wantErr(t, context.Cause(l.Context()), redlock.ErrClosed)
	wantNoLocks(t, servers[1:])
}
