// Package masters starts real Redis masters for tests, and breaks them.
package masters

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// user is the name with which clients log in, and also the password. The test can change this user's rights, and keeps
// its own.
const user = "app"

// allow returns the arguments for a server that has this user.
func allow(args ...string) []string {
	return append(args, "--user", user, "on", ">"+user, "~*", "&*", "+@all")
}

// app returns how clients log in to a server that the test has started.
func app(addr string) redis.Options { return redis.Options{Addr: addr, Username: user, Password: user} }

// Master is a Redis master. Clients reach it through a proxy, and the test directly.
type Master struct {
	Host                  // nil if it was there before the test
	Network               // nil if a Sentinel tells where the master is
	DB      *redis.Client // for the test, with all rights; nil if the master was there before

	tb    testing.TB
	link  *link  // nil with a Sentinel
	watch *watch // nil without one
}

// Host is where a master runs.
type Host interface {
	// Pause stops the process for a while. Its connections stay open, but it does not answer.
	Pause()
	// Resume lets the process go on.
	Resume()
	// Kill ends the process at once.
	Kill()
	// Restart starts the process again, without its data.
	Restart()
}

// Network is how a master is reached.
type Network interface {
	// Disconnect cuts the master off from its clients.
	Disconnect()
	// Connect connects them again.
	Connect()
}

// Start starts n masters, which end with the test. They are processes of this machine, or containers if REDLOCK_MASTERS
// is "docker".
func Start(tb testing.TB, n int) []*Master {
	tb.Helper()
	switch os.Getenv("REDLOCK_MASTERS") {
	case "":
		masters := make([]*Master, n)
		for i, s := range redistest.Start(tb, n, allow()...) {
			link := newLink(tb, app(s.Addr))
			masters[i] = &Master{Host: process{s}, Network: link, DB: s.DB, tb: tb, link: link}
		}
		return masters
	case "docker":
		return startContainers(tb, n)
	default:
		tb.Skip("this test breaks masters, and those of REDLOCK_MASTERS are not its own")
		return nil
	}
}

// Reach is Start for tests that only disturb the network. If REDLOCK_MASTERS has URLs, it uses the masters there.
func Reach(tb testing.TB, n int) []*Master {
	tb.Helper()
	urls := strings.Split(os.Getenv("REDLOCK_MASTERS"), ",")
	if !strings.Contains(urls[0], "://") {
		return Start(tb, n)
	}
	if len(urls) < n {
		tb.Skipf("this test takes %d masters, and REDLOCK_MASTERS has %d", n, len(urls))
	}
	masters := make([]*Master, n)
	for i := range masters {
		login, err := redis.ParseURL(urls[i])
		if err != nil {
			tb.Fatalf("REDLOCK_MASTERS: %v", err)
		}
		link := newLink(tb, *login)
		masters[i] = &Master{Network: link, tb: tb, link: link}
	}
	return masters
}

// process is a master that runs on this machine.
type process struct{ *redistest.Server }

func (p process) Pause()  { p.Freeze() }
func (p process) Resume() { p.Thaw() }
func (p process) Restart() {
	p.Server.Restart()
	p.WaitUp()
}

// URL returns the URL of the proxy. It is only for masters without a Sentinel.
func (m *Master) URL() string {
	login := m.link.login
	return fmt.Sprintf("redis://%s:%s@%s", login.Username, login.Password, login.Addr)
}

// Client returns a client like that of an application. It uses the proxy, or the Sentinel, and ends with the test.
func (m *Master) Client() *redis.Client {
	var c *redis.Client
	if m.watch != nil {
		c = m.watch.client()
	} else {
		login := m.link.login
		c = redis.NewClient(&login)
	}
	m.tb.Cleanup(func() { _ = c.Close() })
	return c
}

// Fill leaves no memory for new data.
func (m *Master) Fill() { m.configure("maxmemory", "1") }

// Empty gives the memory back.
func (m *Master) Empty() { m.configure("maxmemory", "0") }

func (m *Master) configure(key, value string) {
	m.tb.Helper()
	must(m.tb, m.DB.ConfigSet(context.Background(), key, value).Err())
}

// Occupy runs a script that does not end before Interrupt.
func (m *Master) Occupy() {
	m.tb.Helper()
	m.configure("lua-time-limit", "1")
	go m.DB.Eval(context.Background(), "while true do end", nil)
	redistest.Eventually(m.tb, "the server is busy", func() bool {
		return redis.HasErrorPrefix(m.DB.Get(context.Background(), "x").Err(), "BUSY")
	})
}

// Interrupt ends this script.
func (m *Master) Interrupt() { must(m.tb, m.DB.ScriptKill(context.Background()).Err()) }

// Forbid takes the right to run scripts from all clients.
func (m *Master) Forbid() {
	must(m.tb, m.DB.ACLSetUser(context.Background(), user, "-@scripting").Err())
}

// Allow gives this right back.
func (m *Master) Allow() { must(m.tb, m.DB.ACLSetUser(context.Background(), user, "+@all").Err()) }

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}
