package manual_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// The server accepts the ACL line, keeps the saved user through a restart, and denies that user nothing that locks need.
func TestACL_SufficesAfterRestart(t *testing.T) {
	t.Parallel()
	redistest.Require(t)
	permissions := section(t, "ACL permissions")
	rule := permissions.find(t, `(?m)^ACL SETUSER (.*)`)[0]
	var servers []*redistest.Server
	var d deployment
	for _, hasACLFile := range []bool{false, true} {
		s := startWithFiles(t, hasACLFile)
		s.ACL(t, rule)
		if hasACLFile {
			runOn(t, s, permissions.find(t, "`(ACL [A-Z]+)`")[0])
		} else {
			addToFile(s, permissions.find(t, "`(user)`")[0]+" "+rule)
		}
		s.Reboot()
		servers, d.urls = append(servers, s), append(d.urls, "redis://locker:PASSWORD@"+s.Addr+"/1")
	}

	useEveryPrimitive(t, d.open(t))
	for _, s := range servers {
		denied, err := s.DB.ACLLog(t.Context(), 100).Result()
		must(t, err)
		for _, entry := range denied {
			if !strings.HasPrefix(entry.Object, "client") { // go-redis introduces itself, and ignores a refusal
				t.Errorf("the %s %s was denied", entry.Reason, entry.Object)
			}
		}
		s.ACL(t, "locker "+permissions.find(t, "`(\\+scan.*?)`")[0])
	}
	d.run(t, "redlock list")
}

// The permissions cover the dedicated connections, and those that follow a redirect.
func TestACL_SufficesForCluster(t *testing.T) {
	t.Parallel()
	permissions := section(t, "ACL permissions")
	rule := permissions.find(t, `(?m)^ACL SETUSER (.*)`)[0] + " " + permissions.find(t, "`(\\+cluster.*?)`")[0]
	shards, _ := redistest.StartCluster(t, 2)
	for _, s := range shards {
		s.ACL(t, rule)
	}
	url := "redis+cluster://locker:PASSWORD@" + shards[0].Addr
	d := deployment{urls: []string{url}}
	client := d.open(t)
	useEveryPrimitive(t, client)
	lease := acquire(t, client.Mutex("{b}", redlock.WithTTL(time.Hour))) // on the first shard
	redistest.MoveSlot(t, "b", shards[0], shards[1])
	must(t, lease.Release(t.Context()))
}

// startWithFiles starts a server with a configuration file, and optionally an ACL file.
func startWithFiles(t *testing.T, aclFile bool) *redistest.Server {
	t.Helper()
	if !aclFile {
		return redistest.StartConfigured(t, "")
	}
	users := filepath.Join(t.TempDir(), "users.acl")
	must(t, os.WriteFile(users, nil, 0o600))
	return redistest.StartConfigured(t, "", "--aclfile", users)
}

// useEveryPrimitive acquires, extends, hands over and releases each kind of lock, while a second caller waits for it.
func useEveryPrimitive(t *testing.T, client *redlock.Client) {
	t.Helper()
	for _, lock := range []redlock.Locker{
		client.Mutex("mutex"),
		client.Mutex("{orders}:7", redlock.WithFair(true)),
		client.Group([]string{"{group}a", "{group}b"}),
		client.Semaphore("semaphore", 1),
		client.RWMutex("rw").Writer(),
	} {
		lease := acquire(t, lock)
		wantHeld(t, lock)
		waiter := make(chan error, 1)
		go func() { waiter <- redlock.Do(t.Context(), lock, func(context.Context) error { return nil }) }()
		must(t, lease.Extend(t.Context(), time.Hour))
		if resumer, ok := lock.(locktest.Resumer); ok {
			handle, err := lease.Detach(t.Context())
			must(t, err)
			lease, err = resumer.Resume(t.Context(), handle)
			must(t, err)
		}
		must(t, lease.Release(t.Context()))
		must(t, <-waiter)
	}
}
